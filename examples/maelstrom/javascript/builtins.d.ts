// The parts of Node.js that this folder uses. With them, the check of the types needs no package from npm.

declare const __filename: string;
declare const Buffer: { byteLength(text: string): number };
declare const performance: { now(): number };
declare const process: {
  argv: string[];
  stdin: object;
  stdout: { write(text: string): boolean };
  stderr: { write(text: string): boolean };
  exit(code: number): never;
};
declare function setImmediate(callback: () => void): object;
declare function setInterval(callback: () => void, milliseconds: number): object;

declare module "node:crypto" {
  interface Hash {
    update(text: string): Hash;
    digest(encoding: "hex"): string;
  }
  function createHash(algorithm: string): Hash;
}

declare module "node:fs" {
  function appendFileSync(file: number, text: string): void;
  function closeSync(file: number): void;
  function fsyncSync(file: number): void;
  function ftruncateSync(file: number, length: number): void;
  function openSync(name: string, flags: string): number;
  function readFileSync(name: string, encoding: "utf8"): string;
}

declare module "node:path" {
  function dirname(name: string): string;
}

declare module "node:readline" {
  interface Interface {
    on(event: "line", listener: (line: string) => void): Interface;
    on(event: "close", listener: () => void): Interface;
  }
  function createInterface(options: { input: object }): Interface;
}
