// Classifies a result's columns by their Arrow types.

export const base = (type) => /^dictionary<values=(.*), indices=/.exec(type)?.[1] ?? type;
export const isNumber = ({ type }) => /^(u?int\d|float|double|half|decimal|duration)/.test(base(type));
export const isTime = ({ type }) => /^(date|time)/.test(base(type));
