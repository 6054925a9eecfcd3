// Shows a result as a plot, with controls for its kind and columns.

import { base, isNumber, isTime } from "./columns.js";
import { $, draw, make } from "./dom.js";
import { count, numbers } from "./format.js";
import { grouped, path, plotted, seriesMax, visible } from "./series.js";
import { day, extent, numberTicks, roundStep, timeTicks, widened } from "./ticks.js";

/** The result that is plotted, or null. */
let shown = null;
/** The columns for which the plot's choices were made; the same ones keep them. */
let offered = null;

export function showPlot(result) {
    shown = result;
    clear();
    if (!shown) return;
    const columns = JSON.stringify(shown.columns);
    if (columns !== offered) {
        offerPlot();
        // The choices depend on the rows, which a live view may not have yet.
        offered = shown.rows.length > 0 ? columns : null;
    }
    $("plot-options").hidden = shown.rows.length === 0 || !shown.columns.some(isNumber);
    plot();
}

function clear() {
    $("plot").replaceChildren();
    $("plot-legend").replaceChildren();
    $("plot-note").textContent = "";
}

/** Offers the result's columns, and chooses what is likely wanted. */
function offerPlot() {
    const { columns, rows } = shown;
    const figures = columns.flatMap((column, position) => (isNumber(column) ? [position] : []));
    const times = columns.findIndex(isTime);
    const texts = columns.findIndex((column) => !isNumber(column) && !isTime(column));
    let across = times;
    // More texts can't be read beside each other.
    if (across < 0 && rows.length <= 60) across = texts;
    // The first of several columns of numbers is what the others depend on, such as an ID or a year.
    if (across < 0 && figures.length > 1) across = figures[0];
    const names = () => columns.map(({ name }, position) => make("option", { value: position }, name));
    $("plot-x").replaceChildren(make("option", { value: -1 }, "the rows' order"), ...names());
    $("plot-x").value = across;
    // Several rows per time usually belong to different series.
    const isSplit = times >= 0 && texts >= 0 && grouped(rows, times).length < rows.length
        && grouped(rows, texts).length <= seriesMax;
    $("plot-split").replaceChildren(make("option", { value: -1 }, "nothing"), ...names());
    $("plot-split").value = isSplit ? texts : -1;
    const candidates = figures.filter((position) => position !== across);
    const chosen = candidates.find((position) => !/(^|_)id$/i.test(columns[position].name)) ?? candidates[0];
    const boxes = figures.map((position) => {
        const box = make("input", { type: "checkbox", value: position, change: plot });
        box.checked = position === chosen;
        return make("label", {}, box, make("i"), columns[position].name);
    });
    $("plot-y").replaceChildren($("plot-y").querySelector("legend"), ...boxes);
    const isOrdered = across >= 0 && isNumber(columns[across])
        && rows.every((row, position) => position === 0 || Number(row[across]) > Number(rows[position - 1][across]));
    $("plot-kind").value = times >= 0 || across < 0 || isOrdered ? "line" : across === texts ? "bar" : "point";
}

/** The state of the controls. */
function choices() {
    const chosen = [...$("plot-y").querySelectorAll("input:checked")].map((box) => Number(box.value));
    return { kind: $("plot-kind").value, position: Number($("plot-x").value), chosen, split: Number($("plot-split").value) };
}

/** Lists the series of a plot that is split by a column. */
function showLegend(series, hasSeveralColumns) {
    $("plot-legend").replaceChildren(...series.map(({ group, column }, number) => {
        const value = group === "" ? "(empty)" : (group ?? "null");
        const name = cut(value, 40) + (hasSeveralColumns ? `: ${shown.columns[column].name}` : "");
        return make("li", {}, make("i", { class: `series-${number}` }), name);
    }));
}

/** Shortens a label. */
function cut(label, lengthMax) {
    return label.length > lengthMax ? `${label.slice(0, lengthMax - 1)}…` : label;
}

/** What the plot leaves out. */
function omissions({ series, values, groupCount }, { chosen, split }) {
    const notes = [];
    const shownCount = series.length / chosen.length;
    if (shownCount < groupCount) {
        const name = shown.columns[split].name;
        notes.push(`Showing ${shownCount} of ${numbers.format(groupCount)} values of ${name}: those with the most rows.`);
    }
    const missing = series.reduce((sum, { rowCount }) => sum + rowCount, 0) - values.length;
    if (missing) notes.push(`${count(missing, "value")} missing.`);
    return notes.join(" ");
}

export function plot() {
    if (!shown || $("plot-view").hidden) return;
    const boxes = [...$("plot-y").querySelectorAll("input")];
    for (const box of boxes) box.nextSibling.removeAttribute("class");
    const choice = choices();
    const splitting = shown.columns[choice.split];
    // The legend has the colors of a split plot.
    const checked = splitting ? [] : boxes.filter((box) => box.checked).slice(0, seriesMax);
    checked.forEach((box, number) => (box.nextSibling.className = `series-${number}`));
    const what = plotted(shown, choice);
    clear();
    if (typeof what === "string") {
        $("plot-note").textContent = what;
        return;
    }
    const { kind, column, isScale, labels, series, values } = what;
    const [width, height] = [Math.max(280, $("plot").clientWidth), 380];

    let [low, high] = extent(values.map(({ value }) => value));
    if (kind === "bar" || (low > 0 && low < high / 4)) low = Math.min(low, 0);
    if (kind === "bar" || (high < 0 && high > low / 4)) high = Math.max(high, 0);
    [low, high] = widened(low, high, (Math.abs(low) || 1) / 2);
    // Up to the next line of the grid.
    const step = roundStep((high - low) / 6);
    [low, high] = [Math.floor(low / step) * step, Math.ceil(high / step) * step];
    const heights = numberTicks(low, high, step);
    const longest = (labels) => Math.max(...labels.map((label) => label.length));
    const edge = { left: 18 + 7 * longest(heights.map(({ label }) => label)), right: 20, top: 16, bottom: 48 };
    const [inner, tall] = [width - edge.left - edge.right, height - edge.top - edge.bottom];
    const y = (value) => edge.top + tall - ((value - low) / (high - low)) * tall;

    const isOfTimes = column && isTime(column);
    let [first, last] = isScale ? extent(values.map(({ across }) => across)) : [-0.5, labels.length - 0.5];
    [first, last] = widened(first, last, isOfTimes ? day / 2 : 0.5);
    const x = (across) => edge.left + ((across - first) / (last - first)) * inner;
    const ticksMax = Math.max(2, Math.floor(inner / 90));
    let marks;
    if (!isScale) {
        const letters = Math.min(16, longest(labels.slice(0, 1000)));
        const every = Math.ceil((labels.length * (letters * 7 + 10)) / inner);
        marks = labels.flatMap((label, at) => (at % every === 0 ? [{ at, label: cut(label, 16) }] : []));
    } else if (isOfTimes) {
        marks = timeTicks(first, last, ticksMax, !/^time\d/.test(base(column.type)));
    } else {
        marks = numberTicks(first, last, roundStep((last - first) / ticksMax));
    }

    const names = choice.chosen.map((each) => shown.columns[each].name).join(", ") + (splitting ? ` by ${splitting.name}` : "");
    const title = `${$("plot-kind").selectedOptions[0].text}: ${names} across ${column?.name ?? "the rows' order"}`;
    const picture = draw("svg", { viewBox: `0 0 ${width} ${height}`, height, role: "img", "aria-label": title });
    for (const { at, label } of heights) {
        picture.append(draw("path", { class: "grid", d: `M${edge.left} ${y(at).toFixed(1)}h${inner}` }));
        picture.append(draw("text", { x: edge.left - 8, y: y(at) + 4, "text-anchor": "end" }, label));
    }
    const floor = edge.top + tall;
    for (const { at, label, date } of marks) {
        picture.append(draw("path", { class: "grid", d: `M${x(at).toFixed(1)} ${floor}v5` }));
        picture.append(draw("text", { x: x(at), y: floor + 19, "text-anchor": "middle" }, label));
        if (date) picture.append(draw("text", { x: x(at), y: floor + 35, "text-anchor": "middle" }, date));
    }
    const slot = Math.min((inner / (last - first)) * 0.8, 90 * series.length);
    const thickness = Math.max(1, slot / series.length);
    series.forEach(({ points }, number) => {
        const left = kind === "bar" ? -slot / 2 + (number * slot) / series.length : 0;
        const shape = path(kind, visible(points, kind, x, y), x, y, y(0).toFixed(1), left, thickness.toFixed(1));
        picture.append(draw("path", { class: `${kind === "bar" ? "block" : kind} series-${number}`, d: shape }));
    });
    const mark = draw("path", { class: "mark" });
    picture.append(mark);
    $("plot").append(picture);
    if (splitting) showLegend(series, choice.chosen.length > 1);

    const note = omissions(what, choice);
    $("plot-note").textContent = note;
    // Says what is at the pointer.
    picture.addEventListener("pointermove", (event) => {
        const place = picture.getBoundingClientRect();
        const scale = width / place.width;
        const [right, down] = [(event.clientX - place.left) * scale, (event.clientY - place.top) * scale];
        // The series of a split plot have different rows, so the height selects among them.
        const weight = splitting ? 0.25 : 0.001;
        let nearest, distance = Infinity;
        for (const point of values) {
            const far = Math.abs(x(point.across) - right) + Math.abs(y(point.value) - down) * weight;
            if (far < distance) [nearest, distance] = [point, far];
        }
        mark.setAttribute("d", `M${x(nearest.across).toFixed(1)} ${edge.top}v${tall}`);
        const named = [choice.position, choice.split, ...choice.chosen].filter((each) => each >= 0);
        const parts = named.map((each) => `${shown.columns[each].name}: ${nearest.row[each] ?? "null"}`);
        $("plot-note").textContent = parts.join(" · ");
    });
    picture.addEventListener("pointerleave", () => {
        mark.removeAttribute("d");
        $("plot-note").textContent = note;
    });
}

export function setUpPlot() {
    $("plot-kind").addEventListener("change", plot);
    $("plot-x").addEventListener("change", plot);
    $("plot-split").addEventListener("change", plot);
    let plotWidth = 0;
    new ResizeObserver(([{ contentRect }]) => {
        if (contentRect.width !== plotWidth) plot();
        plotWidth = contentRect.width;
    }).observe($("plot-view"));
}
