"use strict";

const refreshMilliseconds = 5000;

// Shows timestamps in the browser's time zone, and the original UTC value as a tooltip.
function localizeTimes(root) {
  for (const time of root.querySelectorAll("time")) {
    time.title = time.textContent;
    time.textContent = new Date(time.dateTime).toLocaleString("sv"); // The Swedish format is ISO 8601.
  }
}

// Enables the compare button only when exactly two TrainJobs are selected.
function updateSelection() {
  const boxes = [...document.querySelectorAll("input[name=job]")];
  const selected = boxes.filter((box) => box.checked).length;
  for (const box of boxes) {
    box.disabled = selected >= 2 && !box.checked;
    box.form.querySelector("button").disabled = selected !== 2;
  }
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

// Fetches the page again and updates the elements that have the data-live attribute.
async function refresh() {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(30000) });
  if (!response.ok) throw new Error(response.statusText);
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  localizeTimes(page);
  const selected = [...document.querySelectorAll("input[name=job]:checked")].map((box) => box.value);
  for (const element of document.querySelectorAll("[data-live]")) patch(element, page.getElementById(element.id));
  for (const box of document.querySelectorAll("input[name=job]")) box.checked = selected.includes(box.value);
  updateSelection();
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
document.addEventListener("change", updateSelection);
localizeTimes(document);
updateSelection();
document.querySelectorAll("#refresh").forEach(refreshPeriodically);
