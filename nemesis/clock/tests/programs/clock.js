// Answers each line with the wall clock and the monotonic clock, in nanoseconds. If the line holds a
// number, two timed waits of that many milliseconds come first.
require('readline').createInterface({ input: process.stdin }).on('line', async (line) => {
  if (line) {
    await new Promise((resolve) => setTimeout(resolve, Number(line)));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(line));
  }
  console.log(`${BigInt(Date.now()) * 1000000n} ${process.hrtime.bigint()}`);
});
