// Updates the status table of a running test, and opens its report when it ends.
const LABELS = {
  time: 'Elapsed', phase: 'Phase', ok: 'ok', failed: 'fail', unknown: 'info', 'faults in force': 'Active faults',
};
const table = document.getElementById('progress');
const source = new EventSource(`/events/${table.dataset.run}`);
source.onmessage = (event) => {
  const status = JSON.parse(event.data);
  // An open EventSource would reconnect when the stream ends.
  if (status.over || status.aborted) source.close();
  if (status.over) {
    location = `/runs/${table.dataset.run}/report.html`;
    return;
  }
  if (status.aborted) {
    document.getElementById('state').textContent =
      'The command ended without a verdict. Run `duress check` on the run directory to check a partial history.';
  }
  table.replaceChildren();
  for (const [field, label] of Object.entries(LABELS)) {
    const row = table.insertRow();
    row.append(Object.assign(document.createElement('th'), { textContent: label }));
    row.insertCell().textContent = status[field];
  }
};
