// Makes the files that the page offers for download: CSV and ZIP.

import { el } from "./base.js"

export function save(name, parts) {
  const href = URL.createObjectURL(new Blob(parts))
  el("a", { href, download: name }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60000)
}

// A spreadsheet would run a text that begins like a formula; an apostrophe keeps it a text. Numbers stay numbers.
function cell(text) {
  const isFormula = /^[\s\p{Cc}]*[=+\-@＝＋－＠]/u.test(text) && !/^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text)
  const safe = isFormula ? `'${text}` : text
  return /[",;\t\r\n]/.test(safe) ? `"${safe.replace(/"/g, '""')}"` : safe
}

// The byte-order mark tells Excel that it is UTF-8.
export const csv = (rows) => ["\ufeff", ...rows.map((row) => `${row.map(cell).join(",")}\r\n`)]

const CRC = Int32Array.from({ length: 256 }, (_, byte) => {
  let sum = byte
  for (let bit = 0; bit < 8; bit++) sum = (sum >>> 1) ^ (sum & 1 ? 0xedb88320 : 0)
  return sum
})

function crc32(bytes) {
  let sum = -1
  for (let at = 0; at < bytes.length; at++) sum = CRC[(sum ^ bytes[at]) & 255] ^ (sum >>> 8)
  return ~sum
}

// Numbers of 16 bits, lowest byte first; `long` splits one of 32.
const shorts = (...numbers) => Uint8Array.from(numbers.flat().flatMap((number) => [number, number >>> 8]))
const long = (number) => [number & 0xffff, number >>> 16]

// An archive without compression (PKWARE's APPNOTE, 4.3), for less than 65,535 files and 4 GiB. `read` gets the bytes of a file.
export async function zip(files, read) {
  const [entries, directory, now] = [[], [], new Date()]
  const time = (now.getHours() << 11) | (now.getMinutes() << 5)
  const date = ((now.getFullYear() - 1980) << 9) | ((now.getMonth() + 1) << 5) | now.getDate()
  let offset = 0
  for (const file of files) {
    // No name leads out of the folder in which it is unpacked.
    const name = new TextEncoder().encode(
      file.path
        .split(/[/\\]/)
        .filter((step) => !/^\.{0,2}$/.test(step))
        .join("/"),
    )
    const bytes = await read(file)
    // Version 2.0, names in UTF-8, stored.
    const common = [
      20,
      0x800,
      0,
      time,
      date,
      ...[crc32(bytes), bytes.length, bytes.length].flatMap(long),
      name.length,
      0,
    ]
    // A browser may move a Blob to its disk.
    entries.push(new Blob([shorts(long(0x04034b50), common), name, bytes]))
    directory.push(shorts(long(0x02014b50), 20, common, 0, 0, 0, long(0), long(offset)), name)
    offset += 30 + name.length + bytes.length
  }
  const list = new Blob(directory)
  return [
    ...entries,
    list,
    shorts(long(0x06054b50), 0, 0, files.length, files.length, long(list.size), long(offset), 0),
  ]
}
