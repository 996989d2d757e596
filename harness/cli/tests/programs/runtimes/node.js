// A Maelstrom broadcast node that writes its journal on libuv's thread pool. See README.md.
const fs = require("node:fs");
const readline = require("node:readline");

const journal = fs.openSync("journal", "a");
const seen = new Set(fs.readFileSync("journal", "utf8").split("\n").filter(Boolean).map(Number));
let me;
let peers = [];

function send(dest, body) {
  console.log(JSON.stringify({ src: me, dest, body }));
}

function gossip(messages) {
  for (const peer of peers) send(peer, { type: "gossip", messages });
}

function handle({ src, body }) {
  const reply = (fields) => send(src, { type: `${body.type}_ok`, in_reply_to: body.msg_id, ...fields });
  switch (body.type) {
    case "init":
      me = body.node_id;
      peers = body.node_ids.filter((id) => id !== me);
      return reply();
    case "gossip":
      return body.messages.forEach((value) => seen.add(value));
    case "broadcast":
      return fs.write(journal, `${body.message}\n`, (error) => {
        if (error) throw error;
        seen.add(body.message);
        gossip([body.message]);
        reply();
      });
    case "read":
      return reply({ messages: [...seen] });
    default:
      return reply();
  }
}

function antiEntropy() {
  gossip([...seen]);
  setTimeout(antiEntropy, 500 + 500 * Math.random()).unref();
}

console.error(`started at ${Date.now()} with nonce ${Math.random()}`);
antiEntropy();
readline.createInterface({ input: process.stdin }).on("line", (line) => handle(JSON.parse(line)));
