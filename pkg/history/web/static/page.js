"use strict";

const refreshMilliseconds = 5000;

// Shows timestamps in the browser's time zone, and the original UTC value as a tooltip.
function localizeTimes(root) {
  for (const time of root.querySelectorAll("time")) {
    time.title = time.textContent;
    time.textContent = new Date(time.dateTime).toLocaleString("sv"); // The Swedish format is ISO 8601.
  }
}

// Formats a time as in "2026-03-01T00:00:00.000-10:00", in the browser's time zone.
function formatWithOffset(time) {
  const minutes = -time.getTimezoneOffset();
  const offset = new Date(Math.abs(minutes) * 60000).toISOString().slice(11, 16);
  return new Date(time.getTime() + minutes * 60000).toISOString().replace("Z", (minutes < 0 ? "-" : "+") + offset);
}

// The server reads a date as a day in UTC, but the rows show local times. Replaces each date in the list's
// parameters with the start or the end of the local day, and reports whether it replaced any.
function localizeDates(params) {
  let changed = false;
  for (const name of ["after", "before"]) {
    const date = params.get(name);
    const start = new Date(`${date}T00:00`);
    if (!/^\d{4}-\d\d-\d\d$/.test(date) || !start.toLocaleString("sv").startsWith(date)) continue;
    const end = new Date(new Date(start).setHours(24, 0, 0, 0) - 1);
    params.set(name, formatWithOffset(name === "after" ? start : end));
    changed = true;
  }
  return changed;
}

// The TrainJobs to compare, as a map from UID to name. The tab's storage keeps them across pages and filters.
let selection = new Map();

function loadSelection() {
  try {
    selection = new Map(JSON.parse(sessionStorage.getItem("selection")));
  } catch {
    // The browser blocks storage, so the selection lasts only as long as the page.
  }
  showSelection();
}

function saveSelection() {
  try {
    sessionStorage.setItem("selection", JSON.stringify([...selection]));
  } catch {
    // See loadSelection.
  }
  showSelection();
}

// Checks the selected TrainJobs, and enables the compare button only when there are exactly two.
function showSelection() {
  const form = document.querySelector("#compare");
  if (!form) return;
  const boxes = document.querySelectorAll("input[name=job]");
  for (const box of boxes) {
    box.checked = selection.has(box.value);
    box.disabled = selection.size >= 2 && !box.checked;
  }
  const [first, second] = selection.values();
  let status = "Select two TrainJobs.";
  if (first) status = second ? `${first} and ${second}` : `${first} is selected. Select another, on any page.`;
  patch(form.querySelector("[role=status]").firstChild, new Text(status));
  form.querySelector("button").disabled = selection.size !== 2;
  form.querySelector("[type=reset]").hidden = selection.size === 0;
  form.hidden = selection.size === 0 && boxes.length === 0;
}

function setUpList(filters, compare) {
  const params = new URLSearchParams(location.search);
  if (localizeDates(params)) location.replace(`?${params}`);
  filters.addEventListener("formdata", (event) => localizeDates(event.formData));

  document.addEventListener("change", ({ target }) => {
    if (target.name !== "job") return;
    if (target.checked) selection.set(target.value, target.dataset.name);
    else selection.delete(target.value);
    saveSelection();
  });
  compare.addEventListener("reset", () => {
    selection.clear();
    saveSelection();
  });
  compare.addEventListener("formdata", ({ formData }) => {
    formData.delete("job");
    for (const uid of selection.keys()) formData.append("job", uid);
  });

  // After Back, the browser shows the page as the user left it, with the filters of the page that came next.
  addEventListener("pageshow", (event) => {
    if (!event.persisted) return;
    filters.reset();
    loadSelection();
  });
  loadSelection();
}

// Updates a node in place, which preserves the focus, scroll positions, and the user's selections and open details.
function patch(node, newNode) {
  // Replace the node if its tag, ID or value differs, so that state does not carry over to another TrainJob's checkbox.
  const key = (n) => [n.nodeName, n.id, n.getAttribute?.("value")].join();
  if (key(node) !== key(newNode)) return node.replaceWith(newNode);
  if (!(node instanceof Element)) {
    if (node.data !== newNode.data) node.data = newNode.data;
    return;
  }
  for (const name of new Set([...node.getAttributeNames(), ...newNode.getAttributeNames()])) {
    if (name === "open" || node.getAttribute(name) === newNode.getAttribute(name)) continue;
    if (newNode.hasAttribute(name)) node.setAttribute(name, newNode.getAttribute(name));
    else node.removeAttribute(name);
  }
  const children = [...node.childNodes];
  const newChildren = [...newNode.childNodes];
  newChildren.forEach((child, i) => (children[i] ? patch(children[i], child) : node.append(child)));
  children.slice(newChildren.length).forEach((child) => child.remove());
}

// A new row moves the others, which patch then replaces. Returns a function that gives the focus back to the same
// control of the same TrainJob, and keeps it in view if it was.
function rememberFocus() {
  const focused = document.activeElement;
  const row = focused.closest("tr[id]");
  if (!row) return () => {};
  const box = focused.getBoundingClientRect();
  const wasInView = box.bottom > 0 && box.top < innerHeight;
  return () => {
    const control = document.getElementById(row.id)?.querySelector(focused.tagName);
    if (!focused.isConnected) control?.focus({ preventScroll: !wasInView });
  };
}

// Fetches the page again and updates the elements that have the data-live attribute.
async function refresh() {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(30000) });
  if (!response.ok) throw new Error(response.statusText);
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  localizeTimes(page);
  const restoreFocus = rememberFocus();
  for (const element of document.querySelectorAll("[data-live]")) patch(element, page.getElementById(element.id));
  showSelection();
  restoreFocus();
}

async function refreshPeriodically(control) {
  control.hidden = false;
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, refreshMilliseconds));
    if (document.hidden || !control.querySelector("input").checked) continue;
    const status = await refresh().then(() => "Auto-refresh", () => "Auto-refresh failed, retrying");
    patch(control.querySelector("[role=status]").firstChild, new Text(status));
  }
}

// Pressing "/" focuses the search box.
document.addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  if (event.key === "/" && search && !event.target.closest("input, select, textarea")) {
    event.preventDefault();
    search.focus();
  }
});
localizeTimes(document);
if (document.querySelector("#compare")) setUpList(document.querySelector(".filters"), document.querySelector("#compare"));
document.querySelectorAll("#refresh").forEach(refreshPeriodically);
