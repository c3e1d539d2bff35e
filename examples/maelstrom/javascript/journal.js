/** A file of changes that survives a kill and a power failure. */

const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");

/**
 * The file has a line for each sync, with a checksum and the list of changes.
 *
 * @template Change
 */
class Journal {
  /**
   * Replays the file, and cuts it at the first torn line. That line was never synced, so no message depends on it.
   *
   * @param {string} name
   * @param {(change: Change) => void} replay
   */
  constructor(name, replay) {
    /** @type {Change[]} */
    this.unsynced = [];
    this.file = fs.openSync(name, "a");

    let intactBytes = 0;
    // The text after the last newline is never a whole line.
    for (const line of fs.readFileSync(name, "utf8").split("\n").slice(0, -1)) {
      const text = line.slice(line.indexOf(" ") + 1);
      if (line !== withChecksum(text)) break;
      for (const change of JSON.parse(text)) replay(change);
      intactBytes += Buffer.byteLength(line) + 1;
    }
    fs.ftruncateSync(this.file, intactBytes);
    // After a kill, the last lines may be only in the page cache.
    fs.fsyncSync(this.file);

    // The name of a new file is durable only after a sync of its directory.
    const directory = fs.openSync(path.dirname(name), "r");
    fs.fsyncSync(directory);
    fs.closeSync(directory);
  }

  /** @param {Change} change */
  append(change) {
    this.unsynced.push(change);
  }

  sync() {
    if (this.unsynced.length === 0) return;
    fs.appendFileSync(this.file, `${withChecksum(JSON.stringify(this.unsynced))}\n`);
    fs.fsyncSync(this.file);
    this.unsynced = [];
  }
}

/** @param {string} text */
function withChecksum(text) {
  return `${crypto.createHash("sha256").update(text).digest("hex").slice(0, 8)} ${text}`;
}

module.exports = { Journal };
