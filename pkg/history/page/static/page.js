"use strict";

// Times in the reader's own time zone; the title keeps what the server wrote.
for (const time of document.querySelectorAll("time")) {
  const at = new Date(time.dateTime);
  const pad = (n) => String(n).padStart(2, "0");
  time.title = time.textContent;
  time.textContent = `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())} ${pad(at.getHours())}:${pad(at.getMinutes())}:${pad(at.getSeconds())}`;
}

// "/" leads to the search, as in many places.
document.addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  if (event.key === "/" && search && !event.target.closest("input, select, textarea")) {
    event.preventDefault();
    search.focus();
  }
});

// Two jobs are compared, no more and no fewer.
const boxes = [...document.querySelectorAll("input[name=job]")];
const compare = boxes.length > 0 && boxes[0].form.querySelector("button");
const count = () => {
  const chosen = boxes.filter((box) => box.checked).length;
  compare.disabled = chosen !== 2;
  for (const box of boxes) {
    box.disabled = chosen >= 2 && !box.checked;
  }
};
if (compare) {
  for (const box of boxes) {
    box.addEventListener("change", count);
  }
  count();
}
