// Loading, live updates, relative times, the theme, the login link and the editor. The server renders everything else.
"use strict";

const $ = (selector) => document.querySelector(selector);
const root = document.documentElement;
// Applied before the first paint.
if (localStorage.theme) root.dataset.theme = localStorage.theme;

/** The server sends an event every 3 s, so a silence of this length is a lost connection. */
const SILENCE_MS = 10000;
const RECONNECT_MS = 2000;

const relativeFormat = new Intl.RelativeTimeFormat("en");
function relative(time) {
  const seconds = (time - Date.now()) / 1000;
  const units = [["year", 31536000], ["day", 86400], ["hour", 3600], ["minute", 60]];
  const [unit, size] = units.find(([, size]) => Math.abs(seconds) >= 2 * size) ?? ["second", 1];
  return relativeFormat.format(Math.trunc(seconds / size), unit);
}

function showTimes(scope) {
  for (const time of scope.querySelectorAll("time")) time.textContent = relative(Date.parse(time.dateTime));
}

/** Copies each column's heading to its cells, which show it on a narrow screen. */
function labelCells(scope) {
  for (const table of scope.querySelectorAll("table:has(thead)")) {
    const headings = [...table.tHead.rows[0].cells].map((cell) => [...cell.childNodes].map((part) => part.textContent).join(" · "));
    for (const cell of table.querySelectorAll("td")) {
      const label = headings.slice(cell.cellIndex, cell.cellIndex + cell.colSpan).join(", ");
      if (label) cell.dataset.label = label;
    }
  }
}

/** Makes the children of `node` equal to those of `next`. Keeps focus, input and open details. */
function morph(node, next) {
  const wanted = [...next.childNodes];
  // A section that appears or disappears must not replace those after it.
  const isSame = (a, b) => a.nodeName === b.nodeName && a.querySelector?.("h2")?.textContent === b.querySelector?.("h2")?.textContent;
  wanted.forEach((child, index) => {
    const rest = [...node.childNodes].slice(index);
    const found = rest.findIndex((old) => isSame(old, child));
    if (found < 0) return node.insertBefore(child, rest[0] ?? null);
    for (const skipped of rest.slice(0, found)) skipped.remove();
    const old = rest[found];
    if (old.isEqualNode(child)) return;
    if (old.nodeType !== Node.ELEMENT_NODE) return (old.nodeValue = child.nodeValue);
    for (const name of old.getAttributeNames()) if (name !== "open" && !child.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of child.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    morph(old, child);
  });
  while (node.childNodes.length > wanted.length) node.lastChild.remove();
}

/** Requests the current URL. The cookie alone is not enough, because other ports of this host receive it too. */
function request(accept, signal) {
  return fetch(location.href, { headers: { accept, "x-csrf-token": localStorage.csrf ?? "" }, redirect: "manual", signal });
}

const openLogin = () => location.replace(`/gui/login?next=${encodeURIComponent(location.pathname + location.search)}`);

/** Replaces the empty document that a navigation gets with the page. */
async function loadPage() {
  try {
    const response = await request("text/html");
    if (response.type === "opaqueredirect") return openLogin();
    const text = await response.text();
    if (!response.headers.get("content-type")?.startsWith("text/html")) return (document.body.textContent = text);
    const page = new DOMParser().parseFromString(text, "text/html");
    document.title = page.title;
    document.body = page.body;
  } catch {
    return (document.body.textContent = "Failed to load the page. Reload it to try again.");
  }
  document.getElementById(location.hash.slice(1))?.scrollIntoView();
  start();
}

/** Calls `handlers[name](data)` for each server-sent event. An EventSource cannot send a header. */
async function readEvents(response, handlers) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", chunk; !(chunk = await reader.read()).done; ) {
    const events = (rest + chunk.value).split("\n\n");
    rest = events.pop();
    for (const event of events) {
      const [, name, data] = event.match(/^event: (\w+)\ndata: (.*)$/s);
      handlers[name](data);
    }
  }
}

function followPage() {
  const [connection, offline] = [$("#connection"), $("#offline")];
  const isLive = "live" in connection.dataset;
  let [source, retry, currentAt, openedAt, isLost] = [null, 0, Date.now(), 0, false];

  const show = () => {
    const label = isLost ? "Disconnected" : isLive ? "Live" : "";
    if (connection.textContent !== label) connection.textContent = label;
    connection.className = isLost ? "bad" : "good";
    offline.hidden = !isLost;
    if (isLost) offline.textContent = `The connection to the control plane is lost. This page was last current ${relative(currentAt)}. Reconnecting…`;
  };
  const close = () => {
    clearTimeout(retry);
    source?.abort();
    source = null;
  };
  const lose = () => {
    close();
    isLost = true;
    show();
    retry = setTimeout(open, RECONNECT_MS);
  };
  const logIn = () => {
    close();
    openLogin();
  };
  const confirm = () => {
    [currentAt, isLost] = [Date.now(), false];
    show();
  };
  const update = (data) => {
    const next = new DOMParser().parseFromString(JSON.parse(data), "text/html").body;
    showTimes(next);
    labelCells(next);
    morph($("#content"), next);
    confirm();
  };
  async function open() {
    close();
    // Browsers allow few HTTP/1.1 connections per host, so hidden tabs hold none.
    if (document.hidden) return;
    openedAt = Date.now();
    const { signal } = (source = new AbortController());
    try {
      const response = await request("text/event-stream", signal);
      if (response.status === 401) return logIn();
      if (response.ok) await readEvents(response, { alive: confirm, page: update, ended: logIn });
    } catch {
      // A failure is handled like the end of the stream.
    }
    if (!signal.aborted) lose();
  }
  setInterval(() => {
    if (source && Date.now() - Math.max(currentAt, openedAt) > SILENCE_MS) lose();
    else if (isLost) show();
  }, 1000);
  document.addEventListener("visibilitychange", open);
  // Otherwise the event `ended` would replace the response to the logout.
  $("#logout").addEventListener("submit", close);
  open();
}

const CALLBACK = "/gui/login/callback";

function showLoginError(reason) {
  $("#reason").textContent = reason;
  $("#failure").hidden = false;
}

/** Sends the browser to a provider. Only this tab can end the login. */
async function leaveForProvider(provider, next) {
  try {
    const body = JSON.stringify({ provider, redirectUri: location.origin + CALLBACK });
    const response = await fetch("/torii/login/browser", { method: "POST", body });
    const { url, state, codeVerifier, detail } = await response.json();
    if (!response.ok) return showLoginError(detail);
    sessionStorage.login = JSON.stringify({ provider, state, codeVerifier, next });
    location.assign(url);
  } catch {
    showLoginError("Failed to reach the control plane. Try again.");
  }
}

function returnFromProvider(form) {
  const { state, code, iss, error, error_description } = Object.fromEntries(new URLSearchParams(location.search));
  const started = JSON.parse(sessionStorage.login ?? "null");
  sessionStorage.removeItem("login");
  history.replaceState(null, "", "/gui/login");
  if (!started || started.state !== state) return showLoginError("This login was not started in this tab. Try again.");
  form.elements.next.value = started.next;
  if (!code) return showLoginError(`The provider refused the login: ${error_description ?? error}`);
  const authorizationCode = { code, issuer: iss, codeVerifier: started.codeVerifier, redirectUri: location.origin + CALLBACK };
  form.elements.grant.value = JSON.stringify({ provider: started.provider, grant: { authorizationCode } });
  form.submit();
}

function startLogin(form) {
  form.addEventListener("click", ({ target }) => target.dataset.provider && leaveForProvider(target.dataset.provider, form.elements.next.value));
  if (location.pathname === CALLBACK) return returnFromProvider(form);
  const useLink = () => {
    form.elements.code.value = location.hash.slice(1);
    history.replaceState(null, "", location.pathname);
    form.submit();
  };
  addEventListener("hashchange", useLink);
  if (location.hash.length > 1) useLink();
  else if ("retry" in form.dataset) location.replace(form.elements.next.value);
}

/** Keeps the lines under the text area in step with it, and a draft that survives a lost session. */
function startEditor(form) {
  const { text, base, etag } = form.elements;
  const lines = $(".editor .code");
  const save = () => (sessionStorage.draft = JSON.stringify({ url: location.search, text: text.value, base: base.value, etag: etag.value }));
  const edited = () => {
    const errors = new Map([...lines.querySelectorAll("[data-error]")].map((line) => [line.textContent, line.dataset.error]));
    lines.replaceChildren(...text.value.split("\n").map((content) => {
      const line = document.createElement("div");
      line.textContent = content;
      if (errors.has(content)) line.dataset.error = errors.get(content);
      return line;
    }));
    // The review no longer describes the text.
    $("#review")?.remove();
    save();
  };
  const draft = JSON.parse(sessionStorage.draft ?? "{}");
  if (!("fresh" in form.dataset)) save();
  else if (draft.url === location.search && draft.text !== text.value) {
    [text.value, base.value, etag.value] = [draft.text, draft.base, draft.etag];
    $("#restored").hidden = false;
    edited();
  }
  text.addEventListener("input", edited);
  form.addEventListener("click", ({ target }) => {
    if ("discard" in target.dataset) sessionStorage.removeItem("draft");
    if (!target.dataset.line) return;
    const end = text.value.split("\n").slice(0, target.dataset.line).join("\n").length;
    text.focus();
    text.setSelectionRange(end, end);
  });
}

function start() {
  showTimes(document);
  labelCells(document);
  setInterval(() => showTimes(document), 1000);
  if ("stream" in document.body.dataset) followPage();
  if ($("#login")) startLogin($("#login"));
  if ($("#editor")) startEditor($("#editor"));
  // The next user of this tab must not see the draft.
  $("#logout")?.addEventListener("submit", () => sessionStorage.removeItem("draft"));
  // A stored edit leads from the editor to its revision, and a staged one to its rollout.
  if (["/gui/revision", "/gui/rollout"].includes(location.pathname) && document.referrer.includes("/gui/edit")) sessionStorage.removeItem("draft");
}

addEventListener("DOMContentLoaded", () => {
  const { dataset } = document.body;
  if (dataset.csrf) {
    localStorage.csrf = dataset.csrf;
    location.replace(dataset.next);
  } else if ("load" in dataset) loadPage();
  else start();
});

addEventListener("change", ({ target }) => "submit" in target.dataset && target.form.submit());
addEventListener("click", async ({ target }) => {
  if (target.closest("#theme")) {
    const isDark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    localStorage.theme = root.dataset.theme = isDark ? "light" : "dark";
  } else if (target.dataset.copy) {
    await navigator.clipboard.writeText(target.dataset.copy);
    target.textContent = "Copied";
  }
});
