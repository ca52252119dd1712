// What a page must have so that everybody can use it. Returns a list of complaints.
(() => {
  const wrong = [];
  const tell = (element) => `<${element.tagName.toLowerCase()}> "${(element.textContent || element.value || element.name || "").trim().slice(0, 40)}"`;
  const shown = (element) => element.getClientRects().length > 0 && getComputedStyle(element).visibility === "visible";

  if (!document.documentElement.lang) wrong.push("the page has no language");
  if (!document.title) wrong.push("the page has no title");
  if (document.querySelectorAll("h1").length !== 1) wrong.push("the page has not one first heading");
  if (document.querySelectorAll("main").length !== 1) wrong.push("the page has not one main part");
  let level = 1;
  for (const heading of document.querySelectorAll("h1, h2, h3, h4")) {
    const next = Number(heading.tagName[1]);
    if (next > level + 1) wrong.push(`${tell(heading)} skips a level`);
    level = next;
  }
  const ids = [...document.querySelectorAll("[id]")].map((e) => e.id);
  if (new Set(ids).size !== ids.length) wrong.push("an id is there twice");

  // Every control has a name, and every picture a description.
  for (const control of document.querySelectorAll("input, select, textarea, button, a[href]")) {
    const label = control.getAttribute("aria-label") || (control.labels && control.labels.length && control.labels[0].textContent) || control.textContent;
    if (!label || !label.trim()) wrong.push(`${tell(control)} has no name`);
  }
  for (const picture of document.querySelectorAll("svg, img")) {
    if (!picture.getAttribute("alt") && !picture.querySelector("title")) wrong.push("a picture has no description");
  }
  for (const table of document.querySelectorAll("table")) {
    if (!table.querySelector("th[scope]")) wrong.push("a table has no heads");
  }

  // Contrast as WCAG counts it: 4.5 for text, 3 for large text.
  const parse = (colour) => colour.match(/[\d.]+/g).map(Number);
  const light = ([r, g, b]) => {
    const [x, y, z] = [r, g, b].map((v) => (v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4);
    return 0.2126 * x + 0.7152 * y + 0.0722 * z;
  };
  const behind = (element) => {
    for (; element; element = element.parentElement) {
      const colour = parse(getComputedStyle(element).backgroundColor);
      if (colour.length < 4 || colour[3] > 0) return colour;
    }
    return [255, 255, 255];
  };
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const seen = new Set();
  while (texts.nextNode()) {
    const element = texts.currentNode.parentElement;
    if (!texts.currentNode.textContent.trim() || !shown(element) || element.closest("title, option, datalist, script, :disabled") || element.closest(".hidden, .skip")) continue;
    const style = getComputedStyle(element);
    const [a, b] = [light(parse(element.closest("svg") ? style.fill : style.color)), light(behind(element))].sort((x, y) => y - x);
    const ratio = (a + 0.05) / (b + 0.05);
    const size = parseFloat(style.fontSize);
    const least = size >= 24 || (size >= 18.6 && Number(style.fontWeight) >= 700) ? 3 : 4.5;
    const what = `${tell(element)} has a contrast of ${ratio.toFixed(1)}, not ${least}`;
    if (ratio < least && !seen.has(what)) { seen.add(what); wrong.push(what); }
  }

  // Nothing makes the page wider than its window; what is wide scrolls by itself.
  if (document.documentElement.scrollWidth > innerWidth + 1) wrong.push(`the page is ${document.documentElement.scrollWidth} wide in a window of ${innerWidth}`);
  return wrong;
})()
