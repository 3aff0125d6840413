// Keys and values are bytes, which the API sends in base64.

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const SEQUENCE = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|./gs;

/** @type {(raw: string) => string | undefined} */
const decode = (raw) => {
  try {
    return UTF8.decode(Uint8Array.from(raw, (byte) => byte.charCodeAt(0)));
  } catch {
    return undefined;
  }
};

/** @type {(raw: string) => string[]} */
const hex = (raw) => [...raw].map((byte) => byte.charCodeAt(0).toString(16).padStart(2, "0"));

/** Writes backslashes and unprintable bytes as `\xNN`. @type {(base64: string) => string} */
export const keyText = (base64) =>
  atob(base64).replace(SEQUENCE, (raw) => {
    const text = decode(raw);
    return text && !/[\p{C}\\]/u.test(text) ? text : `\\x${hex(raw).join("\\x")}`;
  });

/** The inverse of `keyText`. @type {(text: string) => string} */
export const keyBytes = (text) => {
  const raw = Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte));
  return btoa(
    raw
      .join("")
      .replace(/\\x([0-9a-f]{2})/gi, (_, code) => String.fromCharCode(parseInt(code, 16))),
  );
};

/**
 * Undefined for a binary value, and for one that would be drawn in another order than it has.
 * @type {(base64: string) => string | undefined}
 */
export const valueText = (base64) => {
  const text = decode(atob(base64));
  return text && /[^\P{Cc}\t\r\n]|[\u202d\u202e]/u.test(text) ? undefined : text;
};

/** @type {(base64: string, first: number) => string} */
export const hexDump = (base64, first) =>
  (atob(base64).match(/.{1,8}/gs) ?? [])
    .map((row, index) => {
      const offset = (first + index * 8).toString(16).padStart(4, "0");
      return `${offset}  ${hex(row).join(" ").padEnd(23)}  ${row.replace(/[^ -~]/g, ".")}`;
    })
    .join("\n");
