// The list of events, with its cursor, search and filters. Only the visible rows are elements.

const createEventList = (columns) => {
  const ROW_HEIGHT = 20;
  // The response to an operation arrives within this time before its completion, in µs.
  const RESPONSE_DELAY = 1000;
  const [OPERATION, LOG, MESSAGE, DISK] = ['operations', 'logs', 'messages', 'disk'].map((name) => columns.kinds.indexOf(name));
  const [list, rows, tools, detail] = ['list', 'rows', 'tools', 'detail'].map((name) => document.getElementById(`event-${name}`));
  const total = columns.time.length;
  const firstUntimed = columns.time.includes(-1) ? columns.time.indexOf(-1) : total;
  const state = { shown: [], cursor: 0, related: new Set(), hiddenKinds: new Set(), host: -1, words: [], listeners: [] };

  const element = (tag, properties, ...children) => {
    const created = Object.assign(document.createElement(tag), properties);
    created.append(...children);
    return created;
  };
  const seconds = (index) => (columns.time[index] < 0 ? '' : `${(columns.time[index] / 1e6).toFixed(6)}s`);
  // The number of items in a sorted list for which `precedes` holds.
  const countWhile = (length, precedes) => {
    let [low, high] = [0, length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (precedes(middle)) low = middle + 1; else high = middle;
    }
    return low;
  };
  const lastEventAt = (time) => Math.max(countWhile(firstUntimed, (index) => columns.time[index] <= time) - 1, 0);
  // The row of the cursor, or of the last event before it that passes the filters.
  const cursorRow = () => countWhile(state.shown.length, (row) => state.shown[row] <= state.cursor) - 1;

  // ---- the events of an operation ----

  const otherEnd = (index) => {
    const [process, isCompletion] = columns.link[index];
    const step = isCompletion ? -1 : 1;
    for (let other = index + step; other >= 0 && other < firstUntimed; other += step) {
      if (columns.kind[other] === OPERATION && columns.link[other][0] === process) return other;
    }
    return index;
  };

  // Several processes share a client host. The response tells which connection is this one's.
  const clientPort = (client, from, to) => {
    for (let index = to; index > from && columns.time[to] - columns.time[index] <= RESPONSE_DELAY; index -= 1) {
      if (columns.kind[index] === MESSAGE && columns.link[index][0] === client) return columns.link[index][2];
    }
    return undefined;
  };

  const relatedEvents = (index) => {
    const [from, to] = [index, otherEnd(index)].sort((a, b) => a - b);
    const client = columns.host[index];
    const port = clientPort(client, from, to);
    const [related, servers] = [new Set([from, to]), new Set()];
    for (let other = from; other <= to; other += 1) {
      if (columns.kind[other] !== MESSAGE) continue;
      const [receiver, fromPort, toPort] = columns.link[other];
      const isRequest = columns.host[other] === client && (port ?? fromPort) === fromPort;
      if (isRequest) servers.add(receiver);
      if (isRequest || (receiver === client && (port ?? toPort) === toPort)) related.add(other);
    }
    for (let other = from; other <= to; other += 1) {
      const isOnServer = servers.size === 0 || servers.has(columns.host[other]);
      if (isOnServer && [LOG, DISK].includes(columns.kind[other])) related.add(other);
    }
    return related;
  };

  // ---- drawing ----

  const drawRows = () => {
    const first = Math.floor(list.scrollTop / ROW_HEIGHT);
    const visible = state.shown.slice(first, first + Math.ceil(list.clientHeight / ROW_HEIGHT) + 1);
    rows.replaceChildren(...visible.map((index, offset) => {
      const row = element('div', { className: `event ${columns.kinds[columns.kind[index]]}` }, element('time', {}, seconds(index)), columns.line[index]);
      row.style.top = `${(first + offset) * ROW_HEIGHT}px`;
      row.dataset.index = index;
      row.classList.toggle('related', state.related.has(index));
      row.setAttribute('role', 'option');
      row.setAttribute('aria-selected', index === state.cursor);
      return row;
    }));
  };

  const drawDetail = () => {
    const index = state.cursor;
    detail.replaceChildren(element('pre', {}, `${seconds(index)} ${columns.line[index]}`.trim()));
    const replay = [...document.querySelectorAll('#reproduce .command')].find((command) => command.firstChild.textContent === 'Replay');
    if (!replay || columns.time[index] < 0 || !columns.debuggable.length) return;
    const hosts = [columns.host[index], columns.kind[index] === MESSAGE ? columns.link[index][0] : -1].map((host) => columns.hosts[host]);
    const node = hosts.find((host) => columns.debuggable.includes(host)) ?? columns.debuggable[0];
    const command = `${replay.querySelector('code').textContent} --until ${columns.time[index]}us --gdb ${node}`;
    const copy = element('button', { type: 'button', className: 'copy' }, 'Copy');
    detail.append(element('p', { className: 'command' }, element('span', {}, 'Debug here'), element('code', {}, command), copy));
  };

  const scrollToCursor = () => {
    const top = Math.max(cursorRow(), 0) * ROW_HEIGHT;
    const isVisible = top >= list.scrollTop && top + ROW_HEIGHT <= list.scrollTop + list.clientHeight;
    if (!isVisible) list.scrollTop = top - (list.clientHeight * 2) / 3;
    drawRows();
  };

  const moveCursor = (index) => {
    state.cursor = index;
    if (columns.kind[index] === OPERATION) state.related = relatedEvents(index);
    scrollToCursor();
    drawDetail();
    for (const listener of state.listeners) listener();
  };

  const step = (by) => {
    if (!state.shown.length) return;
    const row = cursorRow();
    const isShown = state.shown[row] === state.cursor;
    const next = by < 0 && !isShown ? row + by + 1 : row + by;
    moveCursor(state.shown[Math.min(Math.max(next, 0), state.shown.length - 1)]);
  };

  // ---- filters ----

  const count = element('span', { className: 'count' });
  const passes = (index) => {
    if (state.hiddenKinds.has(columns.kind[index])) return false;
    const isReceiver = columns.kind[index] === MESSAGE && columns.link[index][0] === state.host;
    if (state.host >= 0 && columns.host[index] !== state.host && !isReceiver) return false;
    const line = state.words.length ? columns.line[index].toLowerCase() : '';
    return state.words.every((word) => line.includes(word));
  };
  const filter = () => {
    state.shown = [...columns.time.keys()].filter(passes);
    rows.style.height = `${state.shown.length * ROW_HEIGHT}px`;
    count.textContent = `${state.shown.length} of ${total}`;
    scrollToCursor();
  };

  const search = element('input', { type: 'search', placeholder: 'Search events', ariaLabel: 'Search events' });
  search.addEventListener('input', () => {
    state.words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
    filter();
  });
  search.addEventListener('keydown', (event) => { if (event.key === 'Enter') list.focus(); });
  const hosts = [...columns.hosts.entries()].filter(([, name]) => name).sort(([, a], [, b]) => a.localeCompare(b, 'en', { numeric: true }));
  const hostChoice = element('select', { ariaLabel: 'Host' }, new Option('all hosts', -1), ...hosts.map(([index, name]) => new Option(name, index)));
  hostChoice.addEventListener('change', () => {
    state.host = Number(hostChoice.value);
    filter();
  });
  tools.append(search, hostChoice);
  for (const kind of [...new Set(columns.kind)].sort()) {
    const box = element('input', { type: 'checkbox', checked: true, name: columns.kinds[kind] });
    box.addEventListener('change', () => {
      if (box.checked) state.hiddenKinds.delete(kind); else state.hiddenKinds.add(kind);
      filter();
    });
    tools.append(element('label', { className: columns.kinds[kind] }, box, columns.kinds[kind]));
  }
  tools.append(count);

  // ---- input ----

  const returnToStart = () => moveCursor(lastEventAt(columns.cursor));
  const keys = { j: () => step(1), k: () => step(-1), v: returnToStart, f: () => search.focus() };
  const listKeys = { ArrowDown: () => step(1), ArrowUp: () => step(-1), PageDown: () => step(20), PageUp: () => step(-20) };
  document.addEventListener('keydown', (event) => {
    const action = keys[event.key] ?? (event.target === list ? listKeys[event.key] : undefined);
    const isTyping = event.target.matches?.('input[type=search], select');
    if (!action || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  });
  list.addEventListener('scroll', drawRows);
  list.addEventListener('click', (event) => {
    const row = event.target.closest('.event');
    if (row) moveCursor(Number(row.dataset.index));
  });
  filter();
  returnToStart();

  return {
    columns,
    hosts,
    lastEventAt,
    moveCursor,
    isRelated: (index) => state.related.has(index),
    cursorTime: () => columns.time[state.cursor],
    onCursor: (listener) => state.listeners.push(listener),
    selectOperation(process, time) {
      for (let index = lastEventAt(time); index >= 0 && columns.time[index] === time; index -= 1) {
        if (columns.kind[index] === OPERATION && columns.link[index][0] === process) return moveCursor(index);
      }
      return moveCursor(lastEventAt(time));
    },
  };
};

const eventData = document.getElementById('event-data');
const eventList = eventData && createEventList(JSON.parse(eventData.textContent));
