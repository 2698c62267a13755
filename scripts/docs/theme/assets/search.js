// Searches the manual in the browser. It uses neither a worker nor fetch(), because browsers refuse both on file://.
"use strict";

const MAXIMUM_RESULTS = 30;
const EXCERPT_LENGTH = 200;
const STOP_WORDS = new Set(["a", "an", "the", "to", "of", "how", "do", "i", "my", "is", "what"]);
// Most readers use Patina and do not develop it, so other pages rank lower.
const USER_PAGES = /^(docs\/(getting-started|guides|reference)|clients)\//;

const site = new URL("..", document.currentScript.src);
const box = document.querySelector("[role=search]");
const input = box.querySelector("input");
const results = box.querySelector(".results");
const [summary, list] = results.children;
let loading;

// The index is as large as the manual, so it is loaded on first use.
function loadIndex() {
  return loading ??= new Promise((onload, onerror) => {
    document.head.append(Object.assign(document.createElement("script"), { src: new URL("assets/search-index.js", site), onload, onerror }));
  });
}

// Matches at the start of a word, or of a part of a name such as db.latest_write_wins. An underscore also matches a space.
function prefixPattern(text) {
  return new RegExp("(?<![a-z0-9])" + text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&").replaceAll("_", "[_ ]"), "gi");
}

// Drops common endings, so that "restoring" also finds "restore".
function stem(word) {
  return word.replace(/^([a-z]{4,}?)(ing|ed|es|e|s)$/, "$1");
}

// Zero unless the section has every term. Headings and the exact phrase count most, and repetitions count less in long sections.
function score(section, terms, phrase) {
  const has = (text, pattern) => Number(text.search(pattern) >= 0);
  let total = 0;
  for (const term of terms) {
    const count = section.text.match(term)?.length ?? 0;
    const points = 2 * has(section.title, term) + has(section.page, term) + 2 * count / (count + 1 + section.text.length / 2000);
    if (points === 0) return 0;
    total += points / terms.length;
  }
  total += 2 * has(section.title, phrase) + has(section.defines, phrase) + has(section.text, phrase);
  return total * (USER_PAGES.test(section.url) ? 1 : 0.5);
}

function element(name, ...children) {
  const node = document.createElement(name);
  node.append(...children);
  return node;
}

function excerpt(text, terms, phrase) {
  const anyTerm = new RegExp(`((?:${terms.map((term) => term.source).join("|")})[a-z]*)`, "i");
  const position = [text.search(phrase), text.search(anyTerm), 0].find((offset) => offset >= 0);
  const start = text.lastIndexOf(" ", position - EXCERPT_LENGTH / 4) + 1;
  const end = text.indexOf(" ", start + EXCERPT_LENGTH);
  const shown = (start > 0 ? "… " : "") + (end < 0 ? text.slice(start) : text.slice(start, end) + " …");
  return element("p", ...shown.split(anyTerm).map((part, index) => index % 2 ? element("mark", part) : part));
}

function showResults() {
  const words = input.value.toLowerCase().replace(/["`]|\?\s*$/g, "").match(/\S+/g) ?? [];
  results.hidden = words.length === 0;
  if (results.hidden) return;
  const keywords = words.filter((word) => !STOP_WORDS.has(word));
  const terms = (keywords.length > 0 ? keywords : words).map(stem).map(prefixPattern);
  const phrase = prefixPattern(words.join(" "));
  const found = searchIndex.map((section) => ({ ...section, score: score(section, terms, phrase) })).filter((section) => section.score > 0);
  const best = found.sort((a, b) => b.score - a.score).slice(0, MAXIMUM_RESULTS);
  summary.textContent = found.length > best.length
    ? `The best ${best.length} of ${found.length} results`
    : `${found.length || "No"} result${found.length === 1 ? "" : "s"}`;
  list.replaceChildren(...best.map(({ url, page, title, text }) => {
    const link = element("a", element("strong", title === page ? page : `${page} › ${title}`), excerpt(text, terms, phrase));
    link.href = new URL(url, site);
    return link;
  }));
  results.scrollTop = 0;
}

function search() {
  loadIndex().then(showResults, () => {
    results.hidden = false;
    summary.textContent = "The search index could not be loaded. Reload the page to try again.";
  });
}

input.addEventListener("focus", search);
input.addEventListener("input", search);

box.addEventListener("keydown", (event) => {
  if (results.hidden) return;
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) {
    const stops = [input, ...list.children];
    stops[stops.indexOf(event.target) + step]?.focus();
    event.preventDefault();
  } else if (event.key === "Enter" && event.target === input) {
    list.firstChild?.click();
  } else if (event.key === "Escape") {
    results.hidden = true;
  }
});

document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target === input) return;
  event.preventDefault();
  input.focus();
});

document.addEventListener("click", (event) => {
  if (event.target !== input) results.hidden = true;
});
