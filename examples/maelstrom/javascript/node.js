/** A node that speaks Maelstrom's protocol: the library of `paxos.js`. */

const readline = require("node:readline");

const TICK_INTERVAL = 10; // In milliseconds.

/**
 * @template Body
 * @typedef {object} Server
 * @property {(source: string, body: Body) => void} receive Handles a message.
 * @property {() => void} tick Checks the timers.
 * @property {() => void} flush Runs once after each batch of messages and ticks that were waiting at the same time.
 */

/**
 * @param {string} src
 * @param {string} dest
 * @param {object} body
 */
function send(src, dest, body) {
  process.stdout.write(`${JSON.stringify({ src, dest, body })}\n`);
}

/**
 * Creates a server when `init` arrives, and runs it until the input ends. Drops the messages that arrive before `init`.
 *
 * @template Body
 * @param {(me: string, nodes: string[]) => Server<Body>} createServer
 */
function run(createServer) {
  /** @type {Server<Body> | undefined} */
  let server;
  let isFlushScheduled = false;

  function scheduleFlush() {
    if (isFlushScheduled) return;
    isFlushScheduled = true;
    setImmediate(() => {
      isFlushScheduled = false;
      server?.flush();
    });
  }

  const input = readline.createInterface({ input: process.stdin });
  input.on("close", () => process.exit(0));
  input.on("line", (line) => {
    const { src, body } = JSON.parse(line);
    if (body.type === "init") {
      server ??= createServer(body.node_id, body.node_ids);
      send(body.node_id, src, { type: "init_ok", in_reply_to: body.msg_id });
    } else {
      server?.receive(src, body);
      scheduleFlush();
    }
  });
  setInterval(() => {
    server?.tick();
    scheduleFlush();
  }, TICK_INTERVAL);
}

module.exports = { run, send };
