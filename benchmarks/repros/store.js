#!/usr/bin/env node
// A durable set of numbers, which is written in batches, and a durable counter. findings.py plants bugs in it.
"use strict";
const fs = require("node:fs");
const http = require("node:http");

const BATCH_MILLISECONDS = 10;
const numbers = fs.existsSync("log") ? fs.readFileSync("log", "utf8").split("\n").slice(0, -1).map(Number) : [];
/** @type {{number: number, done: () => void}[]} */
let batch = [];
/** @type {Promise<number>} */
let lastIssued = Promise.resolve(0);

function flush() {
  fs.appendFileSync("log", batch.map(({ number }) => `${number}\n`).join(""));
  for (const { number, done } of batch) {
    numbers.push(number);
    done();
  }
  batch = [];
}

/** @param {number} number @returns {Promise<void>} */
function add(number) {
  if (batch.length === 0) setTimeout(flush, BATCH_MILLISECONDS);
  return new Promise((done) => batch.push({ number, done }));
}

/** @returns {Promise<number>} */
async function issue() {
  const issued = Number(await fs.promises.readFile("counter", "utf8").catch(() => "0")) + 1;
  fs.writeFileSync("counter.tmp", String(issued));
  fs.renameSync("counter.tmp", "counter");
  return issued;
}

/** @param {string} path @returns {Promise<unknown>} */
async function handle(path) {
  if (path.startsWith("/add/")) return add(Number(path.slice(5)));
  if (path === "/next") return (lastIssued = lastIssued.then(issue));
  return numbers;
}

http.createServer(async (request, response) => response.end(JSON.stringify(await handle(request.url)))).listen(8000);
