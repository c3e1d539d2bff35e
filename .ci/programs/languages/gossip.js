#!/usr/bin/env node
// The set of threads.py for Node.js.

const { randomInt } = require("node:crypto");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");

const elements = new Set();
const acknowledged = new Map();

function send(src, dest, body) {
  console.log(JSON.stringify({ src, dest, body }));
}

async function gossip(node, peers) {
  while (peers.length > 0) {
    // V8 and OpenSSL each have their own source of entropy, and this loop uses both.
    await sleep(50 + 100 * Math.random());
    const peer = peers[randomInt(peers.length)];
    const news = [...elements].slice(acknowledged.get(peer) ?? 0);
    if (news.length > 0) send(node, peer, { type: "gossip", elements: news, count: elements.size });
  }
}

function handle({ src: sender, dest: node, body }) {
  const reply = { type: `${body.type}_ok`, in_reply_to: body.msg_id };
  switch (body.type) {
    case "init":
      gossip(node, body.node_ids.filter((peer) => peer !== node));
      break;
    case "add":
      elements.add(body.element);
      break;
    case "read":
      reply.value = [...elements];
      break;
    case "gossip":
      for (const element of body.elements) elements.add(element);
      reply.count = body.count;
      break;
    case "gossip_ok":
      acknowledged.set(sender, Math.max(acknowledged.get(sender) ?? 0, body.count));
      return;
  }
  send(node, sender, reply);
}

createInterface({ input: process.stdin })
  .on("line", (line) => handle(JSON.parse(line)))
  .on("close", () => process.exit());
