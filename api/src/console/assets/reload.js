// Reloads the page if a script or the styles fail to load, as when the network changes or a member stops. A browser never repeats these
// requests, and one missing module leaves the page empty. This file is inlined, because a request for it could fail in the same way.
{
  const [KEY, RELOADS_MAX, PAUSE_MS] = ['jeroboam.reloads', 3, 500];
  const reloads = Number(sessionStorage.getItem(KEY));
  sessionStorage.removeItem(KEY);
  let timer = 0;
  const reload = () => {
    if (reloads >= RELOADS_MAX) return document.body.prepend('The console’s files could not be loaded. Check the connection, and reload the page.');
    sessionStorage.setItem(KEY, String(reloads + 1));
    location.reload();
  };
  addEventListener('error', ({ target }) => {
    if (target instanceof HTMLScriptElement || target instanceof HTMLLinkElement) timer ||= setTimeout(reload, PAUSE_MS * 2 ** reloads);
  }, { capture: true });
}
