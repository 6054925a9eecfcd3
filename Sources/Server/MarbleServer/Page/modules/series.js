// Converts a result's rows to series of points, and those to SVG paths.

import { isNumber, isTime } from "./columns.js";

export const seriesMax = 6;

/** A value as a number: of dates and times the milliseconds since 1970, or since midnight. Null if it is none. */
function figure(value, column) {
    if (value === null) return null;
    if (!isTime(column)) {
        const number = parseFloat(value);
        // Beyond that, differences are infinite.
        return Math.abs(number) < 1e300 ? number : null;
    }
    const parts = /^(?:([+-]?\d+)-(\d\d)-(\d\d))?[T ]?(?:(\d\d):(\d\d)(?::(\d\d(?:\.\d+)?))?)?/.exec(value);
    // An infinite date has no place on an axis.
    if (parts[0] === "") return null;
    const [year, month, day, hours = 0, minutes = 0, seconds = 0] = parts.slice(1).map((part) => part && Number(part));
    const time = ((hours * 60 + minutes) * 60 + seconds) * 1000;
    const at = year === undefined ? time : new Date(0).setUTCFullYear(year, month - 1, day) + time;
    // The calendar of JavaScript ends in the year 275760.
    return Number.isNaN(at) ? null : at;
}

/** The rows' numbers for each value of a column, in the order of first appearance. Without a column, one group. */
export function grouped(rows, position) {
    const groups = new Map();
    rows.forEach((row, number) => {
        const value = row[position];
        if (!groups.has(value)) groups.set(value, []);
        groups.get(value).push(number);
    });
    return [...groups].map(([value, numbers]) => ({ value, numbers }));
}

/** The largest groups, in their order. */
function largest(groups, countMax) {
    const kept = new Set([...groups].sort((one, other) => other.numbers.length - one.numbers.length).slice(0, countMax));
    return groups.filter((group) => kept.has(group));
}

/**
 * Places rows side by side in their order: `labels` for the places, and `across` by row number. Groups share the place of a
 * label. A label that repeats within a group gets another place, unless `isMerged`.
 */
function placed(groups, labelOf, isMerged) {
    const members = groups.flatMap(({ numbers }) => {
        const seen = new Map();
        return numbers.map((number) => {
            const label = labelOf(number);
            const repetition = isMerged ? 0 : (seen.get(label) ?? 0);
            seen.set(label, repetition + 1);
            return { number, label, key: `${repetition} ${label}` };
        });
    });
    const [places, labels, across] = [new Map(), [], []];
    for (const { number, label, key } of members.sort((one, other) => one.number - other.number)) {
        if (!places.has(key)) places.set(key, labels.push(label) - 1);
        across[number] = places.get(key);
    }
    return { labels, across };
}

/**
 * What to draw: points `{across, value, row}` by series, and how they lie. Or a text: why there is nothing.
 * There is one series for each chosen column and each value of the column at `split`, up to `seriesMax`.
 */
export function plotted({ columns, rows }, { kind, position, chosen, split }) {
    if (rows.length === 0) return "There is nothing to plot: the result has no rows.";
    if (!columns.some(isNumber)) return "There is nothing to plot: no column has numbers.";
    if (chosen.length === 0) return "Choose a column of numbers to plot.";
    if (chosen.length > seriesMax) return `Choose at most ${seriesMax} columns.`;
    const column = columns[position];
    const allGroups = grouped(rows, split);
    const groups = largest(allGroups, Math.floor(seriesMax / chosen.length));
    // Bars stand side by side in the rows' order, as do texts; the same text is one place for points.
    const isScale = kind !== "bar" && (!column || isNumber(column) || isTime(column));
    const labelOf = (number) => (column ? (rows[number][position] ?? "null") : String(number + 1));
    const { labels, across } = isScale
        ? { labels: [], across: rows.map((row, number) => (column ? figure(row[position], column) : number + 1)) }
        : placed(groups, labelOf, kind === "point");
    const series = groups.flatMap((group) => chosen.map((each) => {
        const points = group.numbers
            .filter((number) => across[number] !== null)
            .map((number) => ({ across: across[number], value: figure(rows[number][each], columns[each]), row: rows[number] }));
        if (kind === "line") points.sort((one, other) => one.across - other.across);
        return { column: each, group: group.value, rowCount: group.numbers.length, points };
    }));
    const values = series.flatMap(({ points }) => points.filter(({ value }) => value !== null));
    if (values.length === 0) return "There is nothing to plot: no row has values in the chosen columns.";
    return { kind, position, column, isScale, labels, series, values, groupCount: allGroups.length };
}

/** Of points that fall on the same pixels, those that can be seen. */
export function visible(points, kind, x, y) {
    if (points.length < 5000) return points;
    const kept = new Map();
    for (const point of points) {
        const column = Math.round(x(point.across));
        if (kind === "point") {
            if (point.value !== null) kept.set(`${column} ${Math.round(y(point.value))}`, [point]);
            continue;
        }
        if (point.value === null) continue;
        const [low, high] = kept.get(column) ?? [point, point];
        kept.set(column, [point.value < low.value ? point : low, point.value > high.value ? point : high]);
    }
    return [...kept.values()].flatMap(([low, high]) => (high && high !== low ? [low, high] : [low]));
}

/** The shape of a series. Bars begin at the height `zero`, and `left` of their place. */
export function path(kind, points, x, y, zero, left, width) {
    let text = "";
    let isOpen = false;
    for (const { across, value } of points) {
        if (value === null) {
            isOpen = false;
            continue;
        }
        const [right, down] = [(x(across) + left).toFixed(1), y(value).toFixed(1)];
        if (kind === "bar") text += `M${right} ${zero}V${down}h${width}V${zero}z`;
        else if (kind === "point") text += `M${right} ${down}h0`;
        // A value without neighbours is a dot.
        else text += isOpen ? `L${right} ${down}` : `M${right} ${down}h0`;
        isOpen = true;
    }
    return text;
}
