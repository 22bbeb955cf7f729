"use strict";
// Stored text goes into text nodes only.  The page's policy refuses markup from strings.

const byId = (id) => document.getElementById(id);
const data = JSON.parse(byId("data").textContent);
const PAGE = 100; // changes that are listed at a time
const SECOND = 1000, DAY = 86400 * SECOND;
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200];
const LINE_CLASSES = { "+": "plus", "-": "minus", " ": "context" };
const zone = `UTC${data.zone.slice(0, 3)}:${data.zone.slice(3, 5)}`;
const offset = Number(`${data.zone[0]}1`) * 60 * SECOND
  * (60 * data.zone.slice(1, 3) + Number(data.zone.slice(3, 5)));

const view = { from: 0, to: 0, lane: null, entry: null, listed: [] };

function element(tag, className, ...children) {
  const result = document.createElement(tag);
  result.className = className;
  result.append(...children);
  return result;
}

const dateTime = (at) => new Date(at + offset).toISOString().slice(0, 19).replace("T", " ");
const position = (at) => `${100 * (at - view.from) / (view.to - view.from)}%`;
const category = (entry) => entry.action === "terminating" ? "deleted" : entry.action;
const classes = (entry) => category(entry) + (entry.noise ? " noise" : "");

function named(label) {
  const space = label.indexOf(" ", label.startsWith("Helm release ") ? 5 : 0);
  return [element("span", "kind", label.slice(0, space)), label.slice(space)];
}

function isShown(entry, words) {
  entry.text ??= [data.lanes[entry.lane], entry.kind, entry.name, entry.managers, entry.notes,
    entry.change ? `change:${entry.change}` : "", ...entry.lines].join("\n").toLowerCase();
  return entry.at >= view.from && entry.at <= view.to && byId(category(entry)).checked
    && (!entry.noise || byId("noise").checked) && ["", entry.kind].includes(byId("kind").value)
    && words.every((word) => entry.text.includes(word));
}

function drawAxis() {
  const span = view.to - view.from, width = byId("axis").clientWidth;
  const least = span * 64 / Math.max(width, 64);
  const step = STEPS.map((s) => s * SECOND).find((s) => s >= least) ?? Math.ceil(least / DAY) * DAY;
  const first = Math.ceil((view.from + offset) / step) * step - offset;
  byId("axis").replaceChildren();
  for (let at = first; at <= view.to; at += step) {
    const text = dateTime(at), isMidnight = (at + offset) % DAY === 0;
    const label = isMidnight ? text.slice(5, 10) : text.slice(11, step < 60 * SECOND ? 19 : 16);
    byId("axis").appendChild(element("span", "", label)).style.left = position(at);
  }
  byId("lanes").style.setProperty("--grid-start", `${width * (first - view.from) / span}px`);
  byId("lanes").style.setProperty("--grid-step", `${width * step / span}px`);
}

function choose(lane, entry) {
  Object.assign(view, { lane, entry });
  for (const row of byId("lanes").children) row.classList.toggle("chosen", row.lane === lane);
  drawChanges();
}

function laneRow(lane, entries) {
  const label = element("button", "", ...named(data.lanes[lane]));
  const track = element("div", "track");
  label.title = data.lanes[lane];
  label.addEventListener("click", () => choose(view.lane === lane ? null : lane, null));
  for (const entry of entries) {
    const mark = track.appendChild(element("i", `mark ${classes(entry)}`));
    mark.classList.toggle("dependent", !entry.isOwner);
    mark.style.left = position(entry.at);
    mark.title = `${dateTime(entry.at)} ${entry.kind} ${entry.name} `
      + (entry.action === "health" ? entry.notes : entry.action);
    mark.addEventListener("click", () => choose(lane, entry));
  }
  const row = element("div", lane === view.lane ? "row chosen" : "row", label, track);
  return Object.assign(row, { lane });
}

function undoCommand(change) {
  const command = element("code", "", `storectl undo ${change}`);
  const copy = element("button", "more", "Copy");
  copy.addEventListener("click", () => {
    getSelection().selectAllChildren(command);
    navigator.clipboard?.writeText(command.textContent).then(() => copy.textContent = "Copied");
  });
  return element("p", "undo", "To take back the whole change: ", command, copy);
}

function card(entry) {
  const isHealth = entry.action === "health";
  const lane = data.lanes[entry.lane];
  const details = [entry.managers && `by ${entry.managers}`, entry.isOwner ? "" : `of ${lane}`,
    isHealth ? "" : entry.notes, entry.change && `change ${entry.change}`]
    .filter(Boolean).join(" · ");
  const time = element("time", "", dateTime(entry.at).slice(isOneDay ? 11 : 5));
  time.title = `${dateTime(entry.at)} ${zone}, revision ${entry.revision}`;
  const result = element("details", classes(entry), element("summary", "", time,
    element("b", "", ...named(entry.isOwner ? lane : `${entry.kind} ${entry.name}`)),
    element("span", "action", isHealth ? entry.notes : entry.action),
    element("span", "detail", details)));
  const lines = entry.lines.length ? entry.lines : ["  No fields to show."];
  result.append(element("pre", "",
    ...lines.map((line) => element("div", LINE_CLASSES[line[0]] ?? "", line))));
  if (entry.change) result.append(undoCommand(entry.change));
  result.open = !isHealth && (entry === view.entry || (entry.isDiff && lines.length <= 40));
  result.classList.toggle("chosen", entry === view.entry);
  return result;
}

// List one page of the changes, by default the one with the chosen entry.
function drawChanges(start) {
  const entries = view.listed.filter((entry) => view.lane === null || entry.lane === view.lane);
  start ??= Math.floor(Math.max(entries.indexOf(view.entry), 0) / PAGE) * PAGE;
  const turn = (text, to) => {
    const button = element("button", "more", text);
    button.addEventListener("click", () => drawChanges(to));
    return element("p", "", button);
  };
  const list = byId("changes"), later = entries.length - start - PAGE;
  list.replaceChildren(...entries.slice(start, start + PAGE).map(card));
  if (start > 0) list.prepend(turn(`${start} earlier changes`, start - PAGE));
  if (later > 0) list.append(turn(`${later} later changes`, start + PAGE));
  if (!entries.length) {
    list.append(element("p", "empty", data.entries.length ? "No change matches." : data.summary));
  }
  list.scrollTop = list.querySelector(".chosen")?.offsetTop ?? 0;
  byId("count").textContent = `${entries.length} of ${data.entries.length}`;
}

function draw() {
  const words = byId("search").value.toLowerCase().split(/\s+/), lanes = new Map();
  view.listed = data.entries.filter((entry) => isShown(entry, words));
  for (const entry of view.listed) {
    if (!lanes.has(entry.lane)) lanes.set(entry.lane, []);
    lanes.get(entry.lane).push(entry);
  }
  if (!lanes.has(view.lane)) view.lane = null;
  byId("lanes").replaceChildren(...[...lanes].map(([lane, entries]) => laneRow(lane, entries)));
  drawAxis();
  drawChanges();
}

function zoom(from, to) {
  Object.assign(view, { from, to: Math.max(to, from + 1) });
  draw();
}

function reset() {
  const margin = Math.max((last - first) / 30, SECOND);
  byId("search").value = byId("kind").value = "";
  for (const box of document.querySelectorAll("[type=checkbox]")) box.checked = true;
  view.lane = view.entry = null;
  zoom(first - margin, last + margin);
}

function startBrush(down) {
  const axis = byId("axis").getBoundingClientRect(), chart = byId("chart").getBoundingClientRect();
  if (down.button !== 0 || down.clientX < axis.left || down.clientX > axis.right) return;
  const ends = (event) => [down.clientX, Math.min(Math.max(event.clientX, axis.left), axis.right)]
    .sort((a, b) => a - b);
  const move = (event) => {
    const [left, right] = ends(event);
    byId("brush").hidden = right - left < 5;
    Object.assign(byId("brush").style, { left: `${left}px`, width: `${right - left}px`,
      top: `${chart.top}px`, height: `${chart.height}px` });
  };
  addEventListener("pointermove", move);
  addEventListener("pointerup", (event) => {
    const [left, right] = ends(event);
    const time = (x) => view.from + (x - axis.left) / axis.width * (view.to - view.from);
    removeEventListener("pointermove", move);
    byId("brush").hidden = true;
    if (right - left >= 5) zoom(time(left), time(right));
  }, { once: true });
}

const times = data.entries.map((entry) => entry.at);
const first = Math.min(data.until, ...times), last = times.length ? Math.max(...times) : first;
const isOneDay = dateTime(first).slice(0, 10) === dateTime(last).slice(0, 10);

document.title = byId("title").textContent = data.title;
byId("period").textContent = `${data.since ? dateTime(data.since) : "Start of the history"}`
  + ` to ${dateTime(data.until)} ${zone}`;
byId("summary").textContent = data.summary;
byId("warnings").append(...data.warnings.map(
  (text) => element("li", "", text[0].toUpperCase() + text.slice(1))));
byId("kind").append(
  ...[...new Set(data.entries.map((entry) => entry.kind))].sort().map((kind) => new Option(kind)));
byId("noise-label").hidden = !data.entries.some((entry) => entry.noise);
byId("filters").addEventListener("input", draw);
byId("reset").addEventListener("click", reset);
byId("whole").addEventListener("click", () => zoom(data.since ?? first, data.until));
byId("chart").addEventListener("pointerdown", startBrush);
addEventListener("resize", drawAxis);
reset();
