// Fails or handles an error in the way that the second argument names, with the logger that the first names.
const [style, name] = process.argv.slice(2);

function logger() {
  if (style === "plain") {
    if (name.endsWith("-with-hook")) {
      process.on("uncaughtException", (error) => console.error("Uncaught exception:", error));
    }
    return console;
  }
  const { createLogger, format, transports } = require("winston");
  const layout = style === "winston-json" ? format.json() : format.combine(format.colorize({ all: true }), format.simple());
  const transport = new transports.Console({ handleExceptions: name.endsWith("-with-hook") });
  return createLogger({ format: layout, transports: [transport], exitOnError: false });
}

function apply(entry) {
  return entry.term; // The defect.
}

const log = logger();
const report = (error) => log.error("the request failed", error);
const cases = {
  uncaught: apply,
  "uncaught-with-hook": apply,
  rejection: async () => apply(),
  handled() {
    try {
      apply();
    } catch (error) {
      report(error);
    }
  },
  "handled-rejection": () => Promise.resolve().then(apply).catch(report),
  "lost-peer"() {
    const server = require("net").createServer((socket) => {
      socket.destroy();
      server.close();
    });
    server.listen(0, "127.0.0.1", () => require("http").get({ host: "127.0.0.1", port: server.address().port }));
  },
};
setImmediate(cases[name]);
