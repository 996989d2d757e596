// Talks to its own server, and then compares the reply with $EXPECTED.
const assert = require("node:assert");
const { once } = require("node:events");
const http = require("node:http");
const test = require("node:test");

test("the reply", async (t) => {
  const server = http.createServer((_, response) => response.end("pong")).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const [reply] = await once(http.get({ host: "127.0.0.1", port: server.address().port, agent: false }), "response");
  const [body] = await once(reply, "data");
  assert.strictEqual(body.toString(), process.env.EXPECTED);
});
