// The tracks with a y axis: throughput, latency and clock offsets.

const PLOT_HEIGHT = 104;
const maximum = (values, initial) => values.reduce((max, value) => Math.max(max, value), initial);
const number = (value) => Number(value.toPrecision(3)).toLocaleString('en');
const rate = (count, bucket) => (data.timed ? `${number((count * 1e6) / bucket)}/s` : number(count));

// A scale maps a value to its distance from the top of the track, and has ticks as [distance, label].
const linearScale = (min, max, unit) => {
  const step = roundStep((max - min) / 4);
  const [low, high] = [Math.floor(min / step), Math.ceil(max / step)];
  const y = (value) => PLOT_HEIGHT - 4 - ((value / step - low) / (high - low)) * (PLOT_HEIGHT - 10);
  const values = Array.from({ length: high - low + 1 }, (_, i) => (low + i) * step);
  return { y, ticks: values.map((value) => [y(value), `${number(value)} ${unit}`]) };
};

// One logarithmic scale for all functions, from the fastest operation to the slowest timeout.
const latencyScale = () => {
  const values = [ops.latency, data.latencies.series.map(({ p50, slowest }) => [p50, slowest])].flat(4);
  const max = maximum(values, 10);
  const min = values.reduce((least, value) => (value > 0 ? Math.min(least, value) : least), max);
  const high = Math.ceil(Math.log10(max));
  const low = Math.min(Math.floor(Math.log10(min)), high - 1);
  const y = (us) => PLOT_HEIGHT - 4 - (Math.max(Math.log10(us) - low, 0) / (high - low)) * (PLOT_HEIGHT - 10);
  const label = (power) => {
    const unit = Math.min(Math.floor(power / 3), 2);
    return `${10 ** (power - 3 * unit)} ${['µs', 'ms', 's'][unit]}`;
  };
  return { y, ticks: Array.from({ length: high - low + 1 }, (_, i) => [y(10 ** (low + i)), label(low + i)]) };
};

const stroke = ({ colour, dash }, trace) => {
  context.save();
  Object.assign(context, { strokeStyle: colours[colour], lineWidth: 1.5, lineJoin: 'round' });
  context.setLineDash(dash ?? []);
  context.beginPath();
  trace();
  context.stroke();
  context.restore();
};
// Keeps paths short at high zoom, where dashed lines would be slow to draw.
const clampedX = (at) => Math.min(Math.max(x(at), 0), width + 2);

// Step curves with one value per bucket. A negative value is a gap.
const bucketPlot = (name, scale, bucket, curves, format) => ({
  name, height: PLOT_HEIGHT, ticks: scale.ticks, legend: curves,
  draw(top) {
    for (const curve of [...curves].reverse()) {
      stroke(curve, () => curve.values.forEach((value, i) => {
        if (value < 0) return;
        const py = top + scale.y(value);
        context[curve.values[i - 1] >= 0 ? 'lineTo' : 'moveTo'](clampedX(i * bucket), py);
        context.lineTo(clampedX((i + 1) * bucket), py);
      }));
    }
  },
  hit(px) {
    const i = Math.floor(atX(px) / bucket);
    const lines = curves.filter(({ values }) => values[i] >= 0).map(({ label, values }) => `${label}: ${format(values[i])}`);
    return lines.length ? `${time(i * bucket)} to ${time((i + 1) * bucket)}\n${lines.join('\n')}` : '';
  },
});

const throughputTrack = () => {
  const { width: bucket, outcomes } = data.rates;
  const [factor, unit] = data.timed ? [1e6 / bucket, 'ops/s'] : [1, 'ops'];
  const curves = OUTCOMES.map((label, i) => (
    { label, colour: label, dash: [[], [6, 3], [2, 2]][i], values: outcomes[i].map((count) => count * factor) }
  )).filter(({ values }, i) => i === 0 || values.some(Boolean));
  const scale = linearScale(0, maximum(curves.flatMap(({ values }) => values), 4), unit);
  return bucketPlot(data.timed ? 'Throughput' : 'Completions', scale, bucket, curves, (value) => `${number(value)} ${unit}`);
};

const latencyTrack = ({ name, p50, p99, slowest }, index, scale) => {
  const bucket = data.latencies.width;
  const curves = [{ label: 'p50', colour: 'ink', values: p50 }, { label: 'p99', colour: 'lead', values: p99, dash: [3, 2] }];
  const plot = bucketPlot(`Latency: ${name}`, scale, bucket, curves, span);
  const seen = OUTCOMES.filter((_, outcome) => slowest[outcome].some((value) => value >= 0));
  return {
    ...plot,
    legend: [...seen.map((label) => ({ label, colour: label, shape: 'dot' })), ...curves],
    draw(top) {
      const dot = (at, latency, outcome) => {
        if (latency < 0) return;
        const size = outcome < 2 && ops.total > 300 ? 2.5 : 5;
        context.globalAlpha = outcome < 2 ? 0.55 : 0.9;
        context.fillStyle = colours[OUTCOMES[outcome]];
        context.fillRect(x(at) - size / 2, top + scale.y(latency) - size / 2, size, size);
        context.globalAlpha = 1;
      };
      const dots = (outcome) => {
        for (let i = lowerBound(ops.start, view.from); ops.start[i] <= view.to; i += 1) {
          if (ops.series[i] === index && ops.outcome[i] === outcome) dot(ops.start[i], ops.latency[i], outcome);
        }
        // Where operations are aggregated, the slowest of each bucket stands for them.
        slowest[outcome].forEach((latency, i) => {
          if (i * bucket < ops.whole[0] || (i + 1) * bucket > ops.whole[1]) dot((i + 0.5) * bucket, latency, outcome);
        });
      };
      dots(0);
      dots(1);
      plot.draw(top);
      dots(2);
    },
  };
};

const clockTrack = () => {
  const COLOURS = ['lead', 'ok', 'info', 'bad', 'ink'];
  const clocks = byName(Object.entries(data.clocks)).map(([label, points], i) => (
    { label, points, colour: COLOURS[i % COLOURS.length], dash: i < COLOURS.length ? [] : [4, 3] }
  ));
  const offsets = clocks.flatMap(({ points }) => points.map(([, ms]) => ms));
  const scale = linearScale(-maximum(offsets.map((ms) => -ms), 0), maximum(offsets, 1), 'ms');
  return {
    name: 'Clock offset', height: PLOT_HEIGHT, ticks: scale.ticks, legend: clocks,
    draw(top) {
      for (const clock of clocks) {
        context.fillStyle = colours[clock.colour];
        // An offset is assumed to hold until the next measurement.
        stroke(clock, () => clock.points.forEach(([at, ms], i) => {
          const py = top + scale.y(ms);
          context.fillRect(x(at) - 2, py - 2, 4, 4);
          context.lineTo(clampedX(at), py);
          context.lineTo(clampedX(clock.points[i + 1]?.[0] ?? at), py);
        }));
      }
    },
    hit(px) {
      const isNear = ([at]) => Math.abs(x(at) - px) < 16;
      const describe = ({ label, points }) => points.filter(isNear).map(([at, ms]) => `${label}: ${ms.toFixed(3)} ms at ${time(at)}`);
      return clocks.flatMap(describe).slice(0, 8).join('\n');
    },
  };
};
