// Keeps an open page up to date. The console streams new content when it changes. Updates preserve the user's focus, selection and input.
(() => {
  const main = document.getElementById("main"), late = document.getElementById("late"), news = document.getElementById("news");
  const streamTimeout = 60_000, // exceeds the console's heartbeatInterval plus pageTimeout
    maxBackoff = 30_000, soon = 2_000;
  let lastEventID = "-", updatedAt = Date.now(), reconnecting = false, failures = 0, waiting = null, stream = null, retryTimer, idleTimer, slowTimer;
  let known = true, staleReason = ""; // whether the content is known to be current, and why updates are not arriving

  main.querySelectorAll(".waiting").forEach(placeholder => placeholder.remove()); // The complete content has arrived and hides them.
  const follows = () => main.querySelector("[data-follow]");
  const state = () => main.querySelector(".state")?.textContent ?? "";
  let announced = state();
  const titleSuffix = document.title.slice(document.title.lastIndexOf(" · "));

  const showStale = why => {
    const message = why && `Out of date. Last updated at ${new Date(updatedAt).toISOString().slice(11, 19)} UTC. ${why}`;
    if (late.textContent !== message) late.textContent = message;
  };

  // Updates are deferred while the user is selecting text or typing.
  const busy = () => {
    const selected = getSelection();
    return !selected.isCollapsed && selected.containsNode(main, true) || main.querySelector("input:not([type=radio]):focus, textarea:focus");
  };
  const show = async () => {
    if (waiting === null) return;
    if (busy()) return showStale("Updates are paused while you select text or type.");
    const html = waiting;
    waiting = null;
    showStale(staleReason);
    await htmx.swap({text: html, target: main, sourceElement: main, swap: "innerMorph"});
    document.title = main.querySelector("h1").textContent + titleSuffix;
    if (state() !== announced) news.textContent = announced = state(); // Screen readers announce only the status line.
    if (!follows()) stream?.abort();
  };

  const events = {
    page: html => { waiting = html; show(); },
    current: () => waiting === null ? showStale("") : show(),
    failure: why => showStale(staleReason = why),
  };
  const handleEvent = event => {
    const field = of => event.split("\n").find(line => line.startsWith(of + ": "))?.slice(of.length + 2);
    const name = field("event"), data = field("data");
    if (name) {
      clearTimeout(slowTimer);
      known = name !== "failure";
      if (known) staleReason = "";
      if (name === "page") lastEventID = field("id");
    }
    if (known && waiting === null) updatedAt = Date.now();
    events[name]?.(data && JSON.parse(data));
  };

  const resetIdleTimer = controller => {
    clearTimeout(idleTimer);
    idleTimer = setTimeout(() => controller.abort(), streamTimeout);
  };
  const read = async (body, controller) => {
    const chunks = body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ;) {
      resetIdleTimer(controller);
      const {done, value} = await chunks.read();
      if (done) return;
      const all = (rest + value).split("\n\n");
      rest = all.pop();
      all.forEach(handleEvent);
    }
  };

  const statusMessages = {
    403: "Your session has expired. Reload the page to log in, or open the URL that the console printed at startup.",
    503: "Too many pages are open, or the console is starting.",
  };
  const follow = async () => {
    clearTimeout(retryTimer);
    clearTimeout(slowTimer);
    stream?.abort();
    if (document.hidden || !follows()) return; // Hidden tabs add no load, and browsers allow only six connections per host.
    const controller = stream = new AbortController(), began = Date.now();
    const headers = {Accept: "text/event-stream", "HX-Request": "true"};
    reconnecting ||= began - updatedAt > soon; // The page was loaded in a background tab.
    known = !reconnecting;
    if (reconnecting) headers["Last-Event-ID"] = lastEventID;
    reconnecting = true;
    if (began - updatedAt > soon && !failures) slowTimer = setTimeout(() => showStale(staleReason = "Refreshing…"), soon);
    let why = "The connection closed immediately.", connected = false;
    resetIdleTimer(controller);
    try {
      const response = await fetch(location.href, {headers, signal: controller.signal});
      connected = response.ok;
      if (connected) await read(response.body, controller);
      else why = statusMessages[response.status] ?? `The console returned status ${response.status}.`;
    } catch {
      why = "The console is not responding.";
    }
    if (stream !== controller || document.hidden || !follows()) return;
    clearTimeout(idleTimer);
    clearTimeout(slowTimer);
    const lasted = connected && Date.now() - began > soon;
    failures = lasted ? 0 : failures + 1;
    if (!lasted) showStale(staleReason = why + " Retrying.");
    retryTimer = setTimeout(follow, lasted ? soon / 10 : Math.min(maxBackoff, 1000 * 2 ** failures) * (0.5 + Math.random() / 2));
  };

  document.addEventListener("visibilitychange", () => document.hidden ? stream?.abort() : follow());
  // The "Go back" button of an error page returns to the form with the user's input intact.
  document.addEventListener("click", event => {
    if (!event.target.closest("[data-back]") || history.length < 2 || !document.referrer) return;
    event.preventDefault();
    history.back();
  });
  addEventListener("online", follow);
  for (const event of ["selectionchange", "focusout"]) document.addEventListener(event, () => setTimeout(show));
  follow();
})();
