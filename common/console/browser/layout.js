// Checks that a page is readable at the widths that the console supports.
"use strict";

const assert = require("node:assert/strict");

/** A small laptop, a window of 1280 px at 200% zoom, and a phone. */
const WIDTHS = [1024, 640, 390];

/** Runs in the browser. Returns the texts and controls that are cut off or squeezed into a narrow column. */
function findUnreadable() {
  const found = document.documentElement.scrollWidth > innerWidth ? ["the page scrolls horizontally"] : [];
  // Diagrams and the editor scroll on their own.
  for (const element of document.querySelectorAll("main *:not(svg *, .diagram, .editor *), .sidebar nav a, .sidebar button")) {
    if (!element.checkVisibility()) continue;
    const box = element.getBoundingClientRect();
    const frame = (element.parentElement.closest(".card") ?? document.documentElement).getBoundingClientRect();
    if (box.width > 0 && (box.left < frame.left - 1 || box.right > frame.right + 1)) found.push(`cut off: ${element.outerHTML.slice(0, 100)}`);
    for (const text of [...element.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE)) {
      const range = document.createRange();
      range.selectNode(text);
      const lines = range.getClientRects().length;
      if (lines > 2 && text.length / lines < 6) found.push(`squeezed: ${text.data}`);
    }
  }
  return found;
}

/** Checks a page at each width, and saves a screenshot of the narrowest. */
async function checkLayout(page, screenshot) {
  const size = page.viewportSize();
  try {
    for (const width of WIDTHS) {
      await page.setViewportSize({ ...size, width });
      assert.deepEqual(await page.evaluate(findUnreadable), [], `${page.url()} at ${width} px`);
    }
    await page.screenshot({ path: screenshot, fullPage: true, caret: "initial" });
  } finally {
    await page.setViewportSize(size);
  }
}

module.exports = { checkLayout };
