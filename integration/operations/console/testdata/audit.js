// Returns the page's problems for keyboard, screen reader, low-vision and phone users, and any sign of HTML injection.
(() => {
  const problems = [], report = (text, e) => problems.push(text + (e ? ": " + e.outerHTML.slice(0, 160) : ""));
  const each = (selector, check) => document.querySelectorAll(selector).forEach(check);
  for (const name of ["header", "main", "h1", "#news"])
    if (document.querySelectorAll(name).length !== 1) report(`expected exactly one ${name}`);
  if (!document.documentElement.lang || !document.title) report("no language or title");
  each("nav", e => e.getAttribute("aria-label") || report("navigation without a name", e));
  each("input:not([type=hidden]), select, textarea", e => e.labels.length || report("field without a label", e));
  each("a, button, summary", e => e.textContent.trim() || report("link or button without text", e));
  each("table", e => e.caption?.textContent || report("table without a caption", e));
  each("th", e => e.scope || report("table header without a scope", e));
  each("svg", e => e.getAttribute("aria-hidden") || e.getAttribute("aria-label") || report("image without a label", e));
  each("main h3, main h4", e => report("heading that skips a level", e));
  each("img, iframe, object, embed, b, style, form[action^=http]", e => report("user input rendered as an element", e));
  each("script", e => e.src.startsWith(document.querySelector("header .brand").href + "assets/") || report("script outside /assets/", e));
  each("*", e => [...e.attributes].forEach(a => a.name.startsWith("on") && report("inline event handler", e)));
  const wide = document.documentElement.scrollWidth - document.documentElement.clientWidth;
  if (wide > 0) report(`${wide} pixels wider than the window`);

  const parts = color => color.match(/[\d.]+/g).map(Number);
  const luminance = color => {
    const [r, g, b] = parts(color).map(c => (c /= 255) <= 0.03928 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const background = e => {
    for (; e; e = e.parentElement) {
      const c = getComputedStyle(e).backgroundColor;
      if ((parts(c)[3] ?? 1) > 0) return c;
    }
    return "rgb(255, 255, 255)";
  };
  const seen = new Set(), texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const e = texts.currentNode.parentElement, color = getComputedStyle(e).color, back = background(e);
    if (!texts.currentNode.data.trim() || !e.getClientRects().length || seen.has(color + back)) continue;
    seen.add(color + back);
    const [a, b] = [luminance(color), luminance(back)].sort((x, y) => y - x), ratio = (a + 0.05) / (b + 0.05);
    if (ratio < 4.5) report(`contrast ${ratio.toFixed(1)} of ${color} on ${back}`, e);
  }
  return problems;
})()
