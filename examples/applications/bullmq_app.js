// A web service that submits jobs to BullMQ, and its worker. Each job records its own execution in Redis.
// Usage: bullmq_app.js web|worker REDIS_HOST

const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");

const [role, host] = process.argv.slice(2);
const connection = new Redis({ host, maxRetriesPerRequest: null });
const RECORD_ONCE = "if redis.call('sadd', 'seen', ARGV[1]) == 1 then redis.call('rpush', 'done', ARGV[1]) end";

/** @param {import("bullmq").Job<{job: number}>} task */
async function work({ data: { job } }) {
  await sleep(30);
  await (process.env.IDEMPOTENT === "yes" ? connection.eval(RECORD_ONCE, 0, job) : connection.rpush("done", job));
  await sleep(30);
}

if (role === "worker") {
  const options = { connection, lockDuration: 2000, stalledInterval: 1000, maxStalledCount: +process.env.MAX_STALLED };
  new Worker("jobs", work, options).on("ready", () => console.log("ready"));
} else {
  const queue = new Queue("jobs", { connection });
  const server = http.createServer(async (request, response) => {
    const job = request.url.match(/^\/jobs\/(\d+)$/)?.[1];
    if (request.method === "POST" && job) {
      await queue.add("work", { job: +job });
      response.writeHead(202).end();
    } else if (request.url === "/jobs") {
      const pending = await queue.getJobs(["waiting", "active", "delayed"]);
      response.end(JSON.stringify(pending.filter(Boolean).map((task) => task.data)));
    } else {
      response.writeHead(404).end();
    }
  });
  server.listen(8000);
}
