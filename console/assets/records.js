// The record browser: inline details, copying, search progress and the live tail. The console renders and escapes all markup that this script inserts.
(() => {
  const maxRows = 500, // A search continues on a new page beyond this.
    maxTailRows = 200, maxReconnects = 5;
  const number = n => n.toLocaleString("en-US");
  const announce = text => { document.getElementById("news").textContent = text; };
  const element = (name, className, textContent = "") => Object.assign(document.createElement(name), {className, textContent});
  const parse = html => Object.assign(document.createElement("template"), {innerHTML: html}).content;

  // ConsoleError is a failure that the console reported, as opposed to a broken connection.
  class ConsoleError extends Error {}
  const request = async (url, options) => {
    const response = await fetch(url, {referrerPolicy: "no-referrer", ...options});
    if (response.ok) return response;
    const text = await response.text(), json = response.headers.get("Content-Type") === "application/json";
    const why = json ? JSON.parse(text).error : parse(text).querySelector("[role=alert]")?.textContent;
    const fallback = response.status === 403 ? "Your session has expired. Reload the page to log in." : `The console returned status ${response.status}.`;
    throw new ConsoleError(why ?? fallback);
  };
  const explain = error => error instanceof ConsoleError ? error.message : "The connection to the console was lost.";

  // stream calls handle for each line of a JSON Lines response, except for heartbeats.
  const stream = async (url, options, handle) => {
    const chunks = (await request(url, options)).body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ;) {
      const {done, value} = await chunks.read();
      if (done || options.signal.aborted) return;
      const lines = (rest + value).split("\n");
      rest = lines.pop();
      for (const event of lines.map(line => JSON.parse(line))) {
        if (event.error) throw new ConsoleError(event.error);
        if ("rows" in event) handle(event);
      }
    }
  };

  // The text comes from the API, because the page truncates long values. Binary data is copied as Base64.
  const copy = async button => {
    const part = button.dataset.copy, label = button.dataset.label ??= button.textContent;
    try {
      const json = await (await request(button.closest(".record-detail").dataset.json)).text(), record = JSON.parse(json);
      const binary = part + "_base64" in record, text = part === "record" ? json.trim() : record[binary ? part + "_base64" : part];
      if (navigator.clipboard) {
        await navigator.clipboard.writeText(text);
      } else { // Browsers have no clipboard API on plain HTTP.
        document.addEventListener("copy", event => { event.clipboardData.setData("text/plain", text); event.preventDefault(); }, {once: true});
        if (!document.execCommand("copy")) throw new Error("the browser refused to copy");
      }
      button.textContent = binary ? "Copied as Base64" : "Copied";
    } catch {
      button.textContent = "Copy failed";
    }
    announce(button.textContent);
    setTimeout(() => { button.textContent = label; }, 2000);
  };
  document.addEventListener("click", event => event.target.dataset?.copy && copy(event.target));

  // A scan starts either at a time or at an offset.
  const form = document.querySelector(".record-query");
  for (const [edited, other] of form ? [["time", "from"], ["from", "time"]] : []) {
    form.elements[edited].addEventListener("input", () => { form.elements[other].value = ""; });
  }

  const root = document.getElementById("records");
  if (!root) return;
  const rows = root.querySelector(".record-table tbody"), reports = root.querySelector(".reports");
  const cancelButton = root.querySelector("[data-action=cancel]"), tailButton = root.querySelector("[data-action=tail]");
  let running = null; // the AbortController of the current search or live tail
  const begin = mode => {
    running?.abort();
    root.dataset.running = mode;
    cancelButton.hidden = mode !== "search";
    return running = new AbortController();
  };
  const end = controller => {
    if (running !== controller) return;
    running = null;
    delete root.dataset.running;
    cancelButton.hidden = true;
  };

  const wideRow = (className, text) => {
    const row = element("tr", className);
    row.append(Object.assign(element("td", "", text), {colSpan: rows.parentElement.tHead.rows[0].cells.length}));
    return row;
  };
  const toggleDetail = async link => {
    const row = link.closest("tr"), expanded = link.getAttribute("aria-expanded") === "true";
    link.setAttribute("aria-expanded", !expanded);
    if (expanded) return row.nextElementSibling?.remove(); // A live tail may have removed the details with the oldest rows.
    if (root.dataset.running === "tail") running.abort(); // New rows would push the record out of view.
    const detail = wideRow("detail", "Loading…"), cell = detail.cells[0];
    row.after(detail);
    try {
      const page = parse(await (await request(link.href)).text()); // A slow page reports its error with status 200.
      cell.replaceChildren(page.querySelector(".record-detail") ?? element("p", "problem", page.querySelector("[role=alert]").textContent));
    } catch (error) {
      cell.replaceChildren(element("p", "problem", explain(error)));
    }
  };

  // search runs the search with the given URL parameters. With restart, it replaces the page's first results. Otherwise it adds to them.
  const search = async (parameters, restart) => {
    const controller = begin("search");
    let report = reports.lastElementChild, own = restart, state = "scanning", failure;
    if (restart) report.querySelector(".mark").replaceWith(element("span", "mark lead", "Searching"));
    try {
      await stream(`${location.pathname}/search${parameters}`, {signal: controller.signal}, event => {
        const next = parse(event.report).firstElementChild;
        if (restart) rows.replaceChildren();
        if (own) {
          next.querySelector("details").open = report.querySelector("details").open;
          report.replaceWith(next);
        } else {
          report.querySelector(".continue").remove();
          reports.append(next);
        }
        rows["forward" in root.dataset ? "prepend" : "append"](parse(event.rows));
        // The link on the side where the search started stays, because the page still begins there.
        const ahead = "forward" in root.dataset ? [1] : [2, 3], pager = parse(event.pager).firstElementChild;
        for (const nav of root.querySelectorAll(".record-pages")) for (const i of ahead) nav.children[i].replaceWith(pager.children[i].cloneNode(true));
        [report, own, restart, state] = [next, true, false, event.state];
      });
    } catch (error) {
      failure = error;
    }
    const focused = document.activeElement === cancelButton;
    end(controller);
    if (state === "scanning") {
      report.querySelector("progress")?.remove();
      if (own) report.querySelector(".mark").replaceWith(element("span", "mark warn", controller.signal.aborted ? "Canceled" : "Failed"));
      if (!controller.signal.aborted) report.querySelector(".summary").after(element("p", "problem", explain(failure)));
    }
    if (focused) report.querySelector(".continue")?.focus();
    announce(report.querySelector(".summary").textContent);
  };

  const tail = {cursor: root.dataset.cursor, received: 0, dropped: 0, skipped: 0, undecoded: 0, status: null};
  const showTail = (state, kind, problems = []) => {
    let text = `${number(tail.received + tail.dropped)} new ${"search" in root.dataset ? "matches" : "records"}: ${number(tail.received)} displayed, ` +
      `${number(tail.dropped)} dropped to keep up. The table keeps ${maxTailRows} rows.`;
    if (tail.skipped) text += ` ${number(tail.skipped)} more offsets were not read, because the tail fell behind or they were deleted or unreadable.`;
    if (tail.undecoded) text += ` Schema decoding failed for ${number(tail.undecoded)} records, so matches may be missing.`;
    const summary = element("p", "summary");
    summary.append(element("span", "mark " + kind, state), text);
    tail.status.replaceChildren(summary, ...problems.slice(0, 5).map(problem => element("p", "warning", problem)));
    if (problems.length > 5) tail.status.append(element("p", "warning", `${problems.length - 5} more partitions are unavailable.`));
  };
  const addTailRows = event => {
    const added = parse(event.rows);
    tail.received += added.childElementCount;
    tail.dropped += event.dropped;
    tail.skipped += event.skipped_offsets;
    tail.undecoded += event.scanned.undecoded;
    tail.cursor = event.cursor;
    if (event.dropped) added.append(wideRow("gap", `${number(event.dropped)} dropped`));
    rows.prepend(added);
    while (rows.childElementCount > maxTailRows) rows.lastElementChild.remove();
    showTail("Live", "good", event.problems);
  };
  // follow runs the live tail until it is paused. It resumes from its cursor, so the records written during a pause are counted too.
  const follow = async () => {
    const controller = begin("tail");
    if (!tail.status) {
      if (!tail.cursor) rows.replaceChildren();
      reports.replaceChildren(tail.status = element("div", "report card"));
      root.dataset.tailed = "";
    }
    tailButton.textContent = "Pause";
    showTail("Connecting", "lead");
    let failure = null;
    for (let failures = 0; !controller.signal.aborted && !failure;) {
      const url = new URL(root.dataset.tail, location.href);
      if (tail.cursor) url.searchParams.set("after", tail.cursor);
      try { // HX-Request marks the request as automatic, so an unattended tab does not extend the session.
        await stream(url, {signal: controller.signal, headers: {"HX-Request": "true"}}, event => { failures = 0; addTailRows(event); });
      } catch (error) {
        if (controller.signal.aborted) break;
        if (error instanceof ConsoleError || ++failures > maxReconnects) failure = error;
        else await new Promise(resolve => { showTail("Reconnecting", "warn"); setTimeout(resolve, 1000 * failures); });
      }
    }
    if (running !== controller) return;
    end(controller);
    tailButton.textContent = "Resume";
    showTail(failure ? "Stopped" : "Paused", "warn", failure ? [explain(failure)] : []);
    announce(tail.status.textContent);
  };

  root.addEventListener("click", event => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    const next = event.target.closest(".continue"), row = event.target.closest("tr.record");
    if (next && rows.childElementCount < maxRows) {
      event.preventDefault();
      search(next.search, false);
    } else if (row && (event.target.closest("a") || getSelection().isCollapsed)) {
      event.preventDefault();
      toggleDetail(row.querySelector(".open"));
    }
  });
  cancelButton.addEventListener("click", () => running?.abort());
  tailButton.addEventListener("click", () => root.dataset.running === "tail" ? running.abort() : follow());
  addEventListener("pagehide", () => running?.abort()); // A page in the back/forward cache would keep its connection.
  tailButton.hidden = false;
  if ("search" in root.dataset && root.dataset.state === "scanning") search(location.search, true);
})();
