// Makes the files that the page offers for download: CSV and ZIP.

import { ask, el, notice, part } from "./base.js"
import { t } from "./words.js"

// A browser holds the archive until it is saved.
const [ARCHIVE_BYTES_MAX, ARCHIVE_FILES_MAX] = [1e9, 65000]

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
async function zip(files, read) {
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

// The files of these tasks as one archive.
export function asZip(rows, signal) {
  let files = rows.flatMap(({ index, files = [] }) => files.map((file) => ({ ...file, index })))
  if (!files.length) throw new Error(t("The tasks have left no files."))
  // Files of one name, or a file and a folder, must not replace each other.
  const names = new Set(files.map(({ path }) => path.toLowerCase()))
  const clash =
    names.size < files.length || [...names].some((path) => path.includes("/") && names.has(path.split("/")[0]))
  if (clash) files = files.map((file) => ({ ...file, path: `${file.index + 1}/${file.path}` }))
  let total = 0
  return zip(files, async ({ blob, bytes = 0, path }) => {
    if (total + bytes > ARCHIVE_BYTES_MAX || files.length > ARCHIVE_FILES_MAX)
      throw new Error(t("These files are too much for a browser; fetch them with the command line."))
    notice(t("Fetching {0}", path))
    const content = new Uint8Array(
      await (await ask("GET", `/v1/blobs/${part(blob)}`, undefined, { signal })).arrayBuffer(),
    )
    total += content.length
    return content
  })
}
