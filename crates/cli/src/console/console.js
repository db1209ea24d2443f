// The pages also work without this script. With it, links change only the parts of the page that differ, and
// new data appears by itself: the script fetches the page every second, and replaces the parts that have changed.
// It holds no connection open, because a browser allows only six to one server, for all its tabs together.

const PERIOD = 1000;
// The time without an update after which the page is marked as old, and that after which a request is given up.
const OLD_AFTER = 5000;
const TIMEOUT = 20000;
// The time of the last update.
let updated = Date.now();
// The address of the page that is shown. The browser's address differs while the next page loads.
let shown = location.pathname + location.search;
// The markup of each part of that page as it was last received, by id.
let parts = partsOf(document);
// The number of the latest navigation, and whether its page is still loading.
let latest = 0;
let isLoading = false;
// The field that keeps its value, because the user may be changing it.
let edited;

// Changes an element to equal another one. Unchanged nodes stay in place and keep focus, selection and scrolling.
function morph(old, fresh) {
  if (old.nodeType !== fresh.nodeType || old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  const isField = old.matches("input, select");
  // Skips equal elements, because browsers compare faster than scripts. The comparison does not see typed text.
  if (!isField && old.isEqualNode(fresh) && !old.querySelector("input, select")) return;
  const busy = isField && old === edited;
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const name of fresh.getAttributeNames()) {
    const value = fresh.getAttribute(name);
    if (old.getAttribute(name) !== value && !(busy && name === "value")) old.setAttribute(name, value);
  }
  if (!busy && old.nodeName === "INPUT") {
    old.value = fresh.getAttribute("value") ?? "";
    old.checked = fresh.hasAttribute("checked");
  }
  if (busy) return;
  children(old, fresh);
  if (old.nodeName === "SELECT") old.value = fresh.querySelector("[selected]")?.value ?? old.value;
}

// Updates the children of an element. Children with an id are reused even if their position changed.
function children(old, fresh) {
  const named = new Map();
  for (const child of old.children) if (child.id) named.set(child.id, child);
  let next = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    const known = child.id ? named.get(child.id) : next && !next.id ? next : null;
    if (!known) {
      old.insertBefore(child, next);
      continue;
    }
    if (known === next) next = next.nextSibling;
    else old.insertBefore(known, next);
    morph(known, child);
  }
  while (next) {
    const gone = next;
    next = next.nextSibling;
    gone.remove();
  }
}

function partsOf(page) {
  return new Map([...page.querySelectorAll(".part")].map((part) => [part.id, part.outerHTML]));
}

// Shows a newer version of the page. Parts that the server has not changed keep what the user did to them.
function update(fresh) {
  const before = parts;
  parts = partsOf(fresh);
  edited = document.activeElement;
  updated = Date.now();
  delete document.body.dataset.lost;
  if ([...before.keys()].join() !== [...parts.keys()].join()) return morph(document.body, fresh.body);
  for (const [id, markup] of parts) {
    if (markup !== before.get(id)) morph(document.getElementById(id), fresh.getElementById(id));
  }
}

// Greys out the page, and shows the time of its data instead of the green mark. The next update undoes both.
function markOld() {
  if ("lost" in document.body.dataset) return;
  document.body.dataset.lost = "";
  const state = document.getElementById("state");
  const line = Object.assign(document.createElement("p"), { className: "live problem", role: "alert" });
  line.textContent = `The console does not respond. This data is from ${state.querySelector("[data-at]").dataset.at} UTC`;
  state.replaceChildren(line);
  parts.set("state", "");
}

async function poll() {
  const mine = latest;
  const fresh = document.hidden || isLoading ? null : await load(shown);
  setTimeout(poll, PERIOD);
  // An update of the previous page would reset the field that the user has just changed.
  if (fresh && mine === latest) update(fresh);
}

// Returns the page at an address, or nothing if the server is unreachable or answers with an error.
async function load(address, onError = markOld) {
  try {
    const answer = await fetch(address, { signal: AbortSignal.timeout(TIMEOUT) });
    if (answer.ok) return new DOMParser().parseFromString(await answer.text(), "text/html");
    onError();
  } catch {
    markOld();
  }
}

// Shows another page. `how` is "pushState", "replaceState", or "popstate" if the browser has changed the address.
async function go(address, how = "pushState") {
  const from = location.pathname;
  // Enter in a field both changes and submits the form. With two equal entries, Back would seem to do nothing.
  const isSame = new URL(address, location.href).href === location.href;
  // This comes first, because a browser may throw if the address changes too often. The page then stays live.
  if (!isSame) history[how](null, "", address);
  const mine = ++latest;
  isLoading = true;
  const fresh = await load(address, () => location.assign(address));
  if (mine !== latest) return;
  isLoading = false;
  if (!fresh) return;
  shown = location.pathname + location.search;
  document.title = fresh.title;
  updated = Date.now();
  parts = partsOf(fresh);
  // After Back, the field with the focus still has the value of the later page.
  edited = how === "popstate" ? null : document.activeElement;
  morph(document.body, fresh.body);
  if (how === "pushState" && from !== location.pathname) scrollTo(0, 0);
}

// Returns the link that leads to an address, whatever the order of its parameters.
function linkTo(address) {
  const normal = (text) => {
    const url = new URL(text, location.href);
    url.searchParams.sort();
    return url.href;
  };
  return [...document.querySelectorAll("main a[href]")].find((link) => normal(link.getAttribute("href")) === normal(address));
}

const ours = (address) => new URL(address, location.href).origin === location.origin;

document.addEventListener("click", async (event) => {
  const copy = event.target.closest("[data-copy]");
  if (copy) {
    await navigator.clipboard.writeText(copy.dataset.copy);
    copy.textContent = "Copied";
    setTimeout(() => (copy.textContent = "Copy"), 1500);
    return;
  }
  const link = event.target.closest("a[href]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.button) return;
  const address = link.getAttribute("href");
  if (address.startsWith("#") || !ours(address)) return;
  event.preventDefault();
  const byKey = event.detail === 0;
  const closed = link.matches("[data-close]") ? shown : null;
  await go(address);
  // For people who navigate by keyboard, the focus moves to the new content, or back to the link that opened it.
  if (byKey) (closed ? (linkTo(closed) ?? document.getElementById("main")) : document.getElementById("chosen"))?.focus();
});

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") document.querySelector("[data-close]")?.click();
});

// Returns the address of a form with its values. It reads the attribute, because form.action is a field if one
// has the name "action".
const filled = (form) => {
  const query = new URLSearchParams([...new FormData(form)].filter(([, value]) => value !== ""));
  return form.getAttribute("action") + (query.size ? "?" + query : "");
};

document.addEventListener("submit", (event) => {
  event.preventDefault();
  go(filled(event.target));
});

document.addEventListener("change", (event) => {
  if (event.target.form?.matches("[data-live]")) go(filled(event.target.form));
});

// The slider shows each state while it is dragged. Its right end returns to the current state.
document.addEventListener("input", (event) => {
  if (!event.target.matches(".time input")) return;
  const { value, max } = event.target;
  const query = new URLSearchParams(location.search);
  if (Number(max) - Number(value) < 1500) query.delete("at");
  else query.set("at", value);
  go("/" + (query.size ? "?" + query : ""), "replaceState");
});

addEventListener("popstate", () => go(location.pathname + location.search, "popstate"));
setTimeout(poll, PERIOD);
setInterval(() => !document.hidden && Date.now() - updated > OLD_AFTER && markOld(), PERIOD);
// A hidden page does not poll, so it needs time for a poll when it is shown again.
document.addEventListener("visibilitychange", () => {
  updated = Math.max(updated, Date.now() - OLD_AFTER + 2 * PERIOD);
});
