// The Copy buttons next to commands.

document.addEventListener('click', async ({ target: button }) => {
  if (!button.matches('.copy')) return;
  const code = button.parentElement.querySelector('code');
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = 'Copied';
  } catch {
    // A local file may lack clipboard access, so select the command for Ctrl-C.
    getSelection().selectAllChildren(code);
    button.textContent = 'Ctrl-C';
  }
  setTimeout(() => { button.textContent = 'Copy'; }, 1500);
});
