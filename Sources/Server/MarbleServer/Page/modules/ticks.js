// Chooses the ranges and ticks of a plot's axes.

/** 1, 2 or 5 times a power of ten, and at least `least`. */
export function roundStep(least) {
    const power = 10 ** Math.floor(Math.log10(least));
    return power * [1, 2, 5, 10].find((factor) => factor * power >= least * 0.999999);
}

export function numberTicks(low, high, step) {
    const largest = Math.max(Math.abs(low), Math.abs(high));
    const thousands = largest >= 1e5 && largest < 1e18 ? Math.floor(Math.log10(largest) / 3) : 0;
    const unit = 1000 ** thousands;
    const digits = Math.min(20, Math.max(0, Math.ceil(-Math.log10(step / unit) - 1e-9)));
    const label = (value) => {
        if (value === 0) return "0";
        if (largest >= 1e18 || largest < 1e-6) return value.toExponential(2);
        return `${(value / unit).toFixed(digits)}${["", "k", "M", "G", "T", "P"][thousands]}`;
    };
    const ticks = [];
    for (let number = Math.ceil(low / step - 1e-9); number * step <= high + step * 1e-9; number++) {
        ticks.push({ at: number * step, label: label(number * step) });
    }
    return ticks;
}

const [second, minute, hour] = [1000, 60000, 3600000];
export const day = 24 * hour;
const timeSteps = [
    1, 2, 5, 10, 20, 50, 100, 200, 500,
    ...[1, 2, 5, 10, 15, 30].map((number) => number * second),
    ...[1, 2, 5, 10, 15, 30].map((number) => number * minute),
    ...[1, 2, 3, 6, 12].map((number) => number * hour),
    ...[1, 2, 3, 7, 14].map((number) => number * day),
];

/** Dates are written where the day changes, else the time alone. */
export function timeTicks(low, high, wanted, hasDates) {
    const least = (high - low) / wanted;
    const text = (at) => new Date(at).toISOString();
    const ticks = [];
    const step = timeSteps.find((each) => each >= least);
    if (step) {
        let last = null;
        for (let at = Math.ceil(low / step) * step; at <= high; at += step) {
            const date = text(at).split("T")[0];
            const time = text(at).slice(11, step < second ? 23 : step < minute ? 19 : 16);
            const isNewDay = hasDates && date !== last;
            const isMidnight = at % day === 0;
            const label = step >= day || (isNewDay && isMidnight) ? date : time;
            ticks.push({ at, label, date: isNewDay && !isMidnight ? date : null });
            last = date;
        }
        return ticks;
    }
    const months = [1, 2, 3, 6].find((each) => each * 30.4 * day >= least) ?? 12 * roundStep(least / (365.25 * day));
    const first = new Date(low);
    let month = Math.ceil((first.getUTCFullYear() * 12 + first.getUTCMonth()) / months) * months;
    for (;; month += months) {
        const at = new Date(0).setUTCFullYear(Math.floor(month / 12), month % 12, 1);
        if (!(at <= high)) return ticks;
        if (at >= low) ticks.push({ at, label: text(at).split("-").slice(0, months >= 12 ? -2 : -1).join("-") });
    }
}

export function extent(numbers) {
    let [low, high] = [Infinity, -Infinity];
    for (const number of numbers) {
        if (number < low) low = number;
        if (number > high) high = number;
    }
    return [low, high];
}

/** Makes room on an axis where there is none, or less than numbers of that size can be told apart by. */
export function widened(low, high, margin) {
    const least = Math.max(Math.abs(low), Math.abs(high)) * 1e-14;
    if (high - low > least) return [low, high];
    return [low - Math.max(margin, least), high + Math.max(margin, least)];
}
