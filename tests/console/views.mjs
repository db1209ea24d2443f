// Checks every view of a console while faults come and go in its lab. Commands for the lab go to
// standard output, one a line, and each is answered on standard input. Test results go to standard
// error. With PICTURES=folder, screenshots of every view are saved there, light and dark, wide and
// narrow.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const tools = createRequire(process.env.CONSOLE_TOOLS + "/package.json");
const { chromium } = tools("playwright-core");
const axe = readFileSync(tools.resolve("axe-core/axe.min.js"), "utf8");

const VIEWS = ["/", "/messages", "/requests", "/nodes", "/explain", "/health"];
const WIDE = { width: 1280, height: 900 };
const NARROW = { width: 400, height: 800 };
const LARGE = { width: 1920, height: 1080 };
// Markup and quotes, in a text of the greatest accepted length.
const NASTY = `<img/src=x/onerror=document.title="bad">&amp;'"</script><b>` + "x".repeat(140);

const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
async function lab(order) {
  process.stdout.write(order + "\n");
  return (await answers.next()).value;
}

async function picture(name) {
  const folder = process.env.PICTURES;
  if (folder) await page.screenshot({ path: `${folder}/${name}.png`, fullPage: true });
}

let failed = 0;
async function test(name, body) {
  const begun = performance.now();
  try {
    const note = await body();
    const took = ((performance.now() - begun) / 1000).toFixed(1);
    console.error(`ok ${name} (${took} s${note ? ", " + note : ""})`);
  } catch (error) {
    failed += 1;
    console.error(`FAILED ${name}\n${error.stack}`);
  }
}

const browser = await chromium.launch({ executablePath: process.env.CONSOLE_TOOLS + "/chromium" });
const context = await browser.newContext({ viewport: WIDE });
context.setDefaultTimeout(30_000);
const page = await context.newPage();
const errors = [];
page.on("pageerror", (error) => errors.push(String(error)));
page.on("console", (said) => said.type() === "error" && errors.push(said.text()));

const address = new URL(process.env.CONSOLE);
const at = (path) => new URL(path, address).href;
const link = (state) => page.locator(`path.link.${state}`).first();
const overhang = () => page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
const see = (text) => page.getByText(text).first().waitFor();

await test("the printed address opens the map, and leaves no token behind", async () => {
  await page.goto(process.env.CONSOLE);
  assert.equal(page.url(), at("/"));
  assert.equal(await page.locator(".map .region").count(), 3);
  assert.equal(await page.locator(".map .gateway").count(), 6);
  await page.locator("path.link.good").nth(2).waitFor({ state: "attached" });
});

await test("other browsers and addresses are refused", async () => {
  const stranger = await browser.newContext();
  assert.equal((await stranger.request.get(at("/"))).status(), 403);
  assert.equal((await stranger.request.get(at("/health"))).status(), 403);
  const renamed = { headers: { host: "console.example.net" } };
  assert.equal((await stranger.request.get(process.env.CONSOLE, renamed)).status(), 403);
  assert.equal((await context.request.post(at("/"))).status(), 405);
  await stranger.close();
});

await test("a cut link turns red without a reload, and nothing moves", async () => {
  const places = () => page.locator(".map .box").evaluateAll((all) => all.map((one) => one.getAttribute("x") + one.getAttribute("y")));
  const before = await places();
  await lab("cut eu us");
  const begun = performance.now();
  await link("problem").waitFor({ state: "attached" });
  const took = Math.round(performance.now() - begun);
  assert.deepEqual(await places(), before);
  await see("eu – us: all links lost");
  await picture("cut");
  return `red after ${took} ms`;
});

await test("a click opens details; back, forward and reload work", async () => {
  await page.locator('.map a[href*="link=eu%7Eus"]').first().click({ force: true });
  const panel = page.getByRole("heading", { name: "Links eu – us" });
  await panel.waitFor();
  await page.goBack();
  await panel.waitFor({ state: "detached" });
  await page.goForward();
  await panel.waitFor();
  await page.reload();
  await panel.waitFor();
  await page.keyboard.press("Escape");
  await panel.waitFor({ state: "detached" });
  await page.locator('.map a[href*="link=eu%7Eus"]:focus').waitFor({ state: "attached" });
});

await test("the slider moves back in time, and the map shows that moment", async () => {
  const slider = page.getByRole("slider");
  await slider.focus();
  await page.keyboard.press("Home");
  await see("Looking back");
  await see("No data for");
  assert.equal(await page.locator(".map .region").count(), 0);
  await picture("no-data");
  await page.keyboard.press("End");
  await link("problem").waitFor({ state: "attached" });
  assert.equal(page.url(), at("/"));
});

await test("a cut between two other regions is an event, and all links still count", async () => {
  const links = page.locator(".numbers div", { hasText: "links up" }).locator("small");
  const whole = await links.textContent();
  await lab("heal eu us");
  await link("problem").waitFor({ state: "detached" });
  await lab("cut ap us");
  const event = page.getByText("ap – us: all links lost");
  const deadline = performance.now() + 30_000;
  while ((await event.count()) === 0 && performance.now() < deadline) assert.equal(await links.textContent(), whole);
  assert.equal(await event.count(), 1);
  assert.equal(await links.textContent(), whole);
  assert.ok(await page.locator(".events").evaluate((list) => list.scrollWidth <= list.clientWidth));
});

await test("a request shows that a region was unreachable", async () => {
  await lab("cut eu us");
  await page.locator(".map .gateway.problem", { hasText: "us-1" }).first().waitFor();
  await lab("antiphon req rpcutil ping --lab LAB --region eu");
  await page.goto(at("/requests"));
  await page.locator("table.requests tr", { hasText: "rpcutil ping" }).filter({ hasText: /us: (unreachable at the time|not reached)/ }).waitFor();
  await see("records are missing from us-1 of us");
  await picture("unreachable");
  await page.goto(at("/messages?from=ap&to=us"));
  await see("so totals are too low");
  assert.equal(await page.locator("#cell td", { hasText: /^eu-\d$/ }).count(), 0, "no example is from eu");
  await lab("heal ap us");
  await page.goto(at("/"));
});

await test("switching off a link changes the routes", async () => {
  await lab("heal eu us");
  await link("problem").waitFor({ state: "detached" });
  await page.getByRole("link", { name: "Explain" }).click();
  await page.getByRole("combobox", { name: "From region" }).selectOption("eu");
  const used = page.locator("path.link.chosen");
  const isUsed = (name) => page.locator(`a[aria-label^="${name}"] path.link.chosen`);
  // The healed link is in use again.
  await isUsed("eu – us").waitFor({ state: "attached" });
  await page.getByRole("switch", { name: "eu – us" }).check();
  await isUsed("ap – us").waitFor({ state: "attached" });
  const command = page.locator("#answer code", { hasText: "--from eu --what-if down:eu-us" });
  assert.equal(await lab(await command.textContent()), "0");
  await picture("what-if");
  await page.getByRole("textbox", { name: "Caller" }).fill(NASTY);
  await page.keyboard.press("Enter");
  await see(NASTY.slice(0, 40));
  assert.ok((await used.count()) > 0);
});

await test("back restores the form", async () => {
  await page.goto(at("/explain?from=eu"));
  const [agent, toggle] = [page.getByRole("textbox", { name: "Agent" }), page.getByRole("switch", { name: "eu – us" })];
  const command = (text) => page.locator("#answer code", { hasText: text });
  await toggle.check();
  await command("down:eu-us").waitFor();
  await page.goBack();
  await command("down:eu-us").waitFor({ state: "detached" });
  assert.equal(await toggle.isChecked(), false);
  await agent.fill("puppet");
  await page.keyboard.press("Enter");
  await command("--agent puppet").waitFor();
  await page.goBack();
  await command("--agent discovery").waitFor();
  assert.equal(await agent.inputValue(), "");
});

await test("eight tabs load and stay current", async () => {
  const tabs = [];
  for (let number = 0; number < 8; number++) {
    tabs.push(await context.newPage());
    await tabs[number].goto(at("/messages"));
  }
  const time = await tabs[7].locator("#state").textContent();
  await tabs[7].locator("#state", { hasNotText: time }).waitFor();
  for (const tab of tabs) await tab.close();
});

await test("a late update of the previous page does not undo a choice", async () => {
  const tab = await context.newPage();
  // Holds back the requests that match, and returns the first one.
  const hold = (pattern) => new Promise((resolve) => tab.route(pattern, resolve));
  await tab.goto(at("/explain"));
  const [poll, nextPage] = [hold(/\/explain$/), hold(/\/explain\?from=us/)];
  const update = await poll;
  const response = await update.fetch();
  const region = tab.getByRole("combobox", { name: "From region" });

  await region.selectOption("us");
  await update.fulfill({ response, body: (await response.text()).replace("From region", "From region ") });
  await (await update.request().response())?.finished();

  assert.equal(await region.inputValue(), "us");
  await (await nextPage).continue();
  await tab.locator("#answer code", { hasText: "--from us" }).waitFor();
  await tab.close();
});

await test("a page that gets no updates turns grey, and shows the time of its data", async () => {
  const tab = await context.newPage();
  await tab.goto(at("/"));
  // The requests of the page now hang.
  await tab.route(at("/"), () => {});
  const filter = () => tab.locator("main").evaluate((main) => getComputedStyle(main).filter);

  await tab.getByRole("alert").filter({ hasText: /does not respond.* from \d\d:\d\d:\d\d UTC/ }).waitFor();

  assert.equal(await filter(), "grayscale(1)");
  await tab.unroute(at("/"));
  await tab.locator("#state", { hasText: "UTC, through" }).waitFor();
  assert.equal(await filter(), "none");
  await tab.close();
});

await test("messages and requests appear without a reload", async () => {
  await page.getByRole("link", { name: "Requests" }).click();
  assert.equal(await lab("antiphon ping --lab LAB --region eu --timeout 5"), "0");
  const request = page.locator("table.requests tbody a").first();
  await request.click();
  for (const region of ["ap", "eu", "us"]) await page.locator(".lane b", { hasText: region }).waitFor();
  await see("2 answers");
  await picture("request");
  await page.getByRole("link", { name: "Messages" }).click();
  await page.getByRole("link", { name: "eu to us" }).click();
  await page.getByRole("heading", { name: "From eu to us", exact: true }).waitFor();
});

await test("input is shown as text", async () => {
  const halt = `antiphon halt --lab LAB --gateway eu-1 --collective mcollective --for 1h --reason ${NASTY}`;
  assert.equal(await lab(halt), "0");
  await page.getByRole("link", { name: "Health" }).click();
  await see(NASTY.slice(0, 60));
  const resume = page.locator("#orders code", { hasText: "antiphon resume" });
  assert.equal(await page.locator("img, main b:text('xxx')").count(), 0);
  await page.setViewportSize(NARROW);
  assert.ok((await overhang()) <= 0);
  await page.setViewportSize(WIDE);
  await lab("antiphon ping --lab LAB --timeout 1");
  assert.match(await page.title(), /^Health/);
  assert.equal(await lab(await resume.textContent()), "0");
  await resume.waitFor({ state: "detached" });
});

await test("without a broker, a region's nodes are unknown and the others are reached", async () => {
  await lab("broker us stop");
  await page.goto(at("/nodes"));
  await page.locator("#counts tr", { hasText: "us" }).filter({ hasText: "unknown" }).waitFor();
  await see(/region us: /);
  assert.equal(await page.getByText("no node is missing", { exact: true }).count(), 0);
  await picture("no-broker-nodes");
  await lab("antiphon req rpcutil daemon_stats --lab LAB --region ap");
  await page.goto(at("/requests"));
  const row = page.locator("table.requests tr", { hasText: "daemon_stats" }).filter({ hasText: /us: (unreachable at the time|not reached)/ });
  assert.equal(await row.locator("[data-name=regions]").textContent(), "ap, eu");
  await picture("no-broker-requests");
  await lab("broker us start");
});

await test("a frozen gateway shows no health, and in a lab another takes over", async () => {
  const other = await (await browser.newContext()).newPage();
  await other.goto(process.env.LAB_CONSOLE);
  await other.getByRole("link", { name: "Health" }).click();
  await page.goto(at("/"));
  await lab("freeze eu-1");
  try {
    await see("eu-1 has not replied since");
    assert.equal(await page.locator(".numbers, .map .region").count(), 0);
    await picture("frozen");
    await other.locator("#state", { hasText: "through" }).filter({ hasNotText: "eu-1" }).waitFor();
    const command = other.locator("code", { hasText: "antiphon check --gateway" }).last();
    assert.doesNotMatch(await command.textContent(), /eu-1/);
    const [all, ...counts] = (await other.locator("#checks .bar .hint").textContent()).match(/\d+(?= (check|good|unknown|skipped|problem|warning))/g).map(Number);
    const [good, unknown, skipped, problems, warnings, failed = problems + warnings] = counts;
    assert.equal(good + unknown + skipped + failed, all);
  } finally {
    await lab("thaw eu-1");
    await other.context().close();
  }
  await see("UTC, through eu-1");
});

await test("a lost gateway is shown, also if it is the one that the console uses", async () => {
  await page.goto(at("/"));
  await lab("kill us-1");
  await page.locator('.map .gateway.problem', { hasText: "us-1" }).first().waitFor();
  await lab("kill eu-1");
  await see("No answer since");
  await lab("start eu-1");
  await lab("start us-1");
  await see("UTC, through eu-1");
  await page.locator(".map .gateway.problem").first().waitFor({ state: "detached" });
});

await test("every view is accessible and fits, wide and narrow, light and dark", async () => {
  const found = [];
  for (const view of [...VIEWS, "/?gateway=eu-1", "/messages?from=eu&to=us"]) {
    await page.goto(at(view));
    // The page's security policy forbids scripts from elsewhere, so the debugger runs this one.
    await page.evaluate(`${axe}; undefined`);
    for (const [size, colorScheme] of [[WIDE, "light"], [NARROW, "dark"], [WIDE, "dark"], [NARROW, "light"], [LARGE, "light"]]) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize(size);
      const name = `${view} ${colorScheme} ${size.width}`;
      const across = await overhang();
      if (across > 0) found.push(`${name}: ${across} px too wide`);
      await picture(`${view.replaceAll(/[^a-z0-9]+/gi, "-")}-${colorScheme}-${size.width}`);
      // Each width and each scheme is checked once, because they do not affect each other.
      if ((size === WIDE) !== (colorScheme === "light")) continue;
      const { violations } = await page.evaluate(() => axe.run({ resultTypes: ["violations"] }));
      const grave = violations.filter((one) => ["serious", "critical"].includes(one.impact));
      for (const one of grave) found.push(`${name}: ${one.id}: ${one.nodes.map((node) => node.html.slice(0, 160)).slice(0, 3)}`);
    }
  }
  assert.deepEqual(found, []);
});

await test("the browser reported no errors", () => assert.deepEqual(errors, []));

await browser.close();
process.exit(failed ? 1 : 0);
