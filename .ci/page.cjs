// Finds syntax, built-ins and CSS that Chrome 80 lacks, by MDN's data, and texts of the page without a translation.
const fs = require("node:fs")
const acorn = require("acorn")
const walk = require("acorn-walk")
const csstree = require("css-tree")
const { api, css, javascript } = require("@mdn/browser-compat-data")

const CHROME = 80

function isNew(feature) {
  const spans = [feature?.__compat?.support.chrome_android ?? []].flat()
  const has = (span) => !span.prefix && !span.alternative_name && !span.flags && parseFloat(`${span.version_added}`.replace("≤", "")) <= CHROME
  return spans.length > 0 && !spans.some(has)
}

// A script has no types, so a member counts as new if every class that a page like this one may meet got it late.
const classes = { ...api, ...javascript.builtins }
const USED = /^(Array|String|Object|Map|Set|Promise|RegExp|Number|Date|Iterator|TypedArray|Uint8Array|ArrayBuffer|Node|Element|Document|Window|Navigator|Blob|File|Response|Headers|URL|URLSearchParams|Abort\w+|ReadableStream|Crypto|Event|HTML(|Input|Form|Dialog|Details)Element)$/
const owners = (name) => Object.keys(classes).filter((owner) => USED.test(owner) && Object.hasOwn(classes[owner], name))
const isNewMember = (name) => owners(name).length > 0 && owners(name).every((owner) => isNew(classes[owner][name]))

function inScript(text) {
  const found = []
  let tree
  try {
    tree = acorn.parse(text, { ecmaVersion: 2020, sourceType: "module", locations: true })
  } catch (error) {
    return [error.message]
  }
  const note = (node, name) => found.push(`${name} (line ${node.loc.start.line})`)
  walk.full(tree, (node) => {
    if (node.type === "Identifier" && isNew(classes[node.name])) note(node, node.name)
    if (node.type === "CallExpression" && isNewMember(node.callee.property?.name)) note(node, node.callee.property.name)
    if (node.type !== "MemberExpression" || node.computed) return
    const [object, name] = [node.object.name, node.property.name]
    const owner = classes[{ document: "Document", navigator: "Navigator", window: "Window", crypto: "Crypto" }[object] ?? object]
    if (isNew(owner?.[`${name}_static`] ?? owner?.[name])) note(node, `${object}.${name}`)
  })
  return found
}

// Functions and units stand at several depths of the data.
const named = (tree, name) => Object.entries(tree).flatMap(([key, part]) => (key === "__compat" ? [] : key === name ? [part] : named(part, name)))

function inStyle(text) {
  const found = []
  const tree = csstree.parse(text, { positions: true, parseCustomProperty: true, onParseError: (error) => found.push(error.message) })
  csstree.walk(tree, function (node) {
    const check = (is, name = node.name) => is && found.push(`${name} (line ${node.loc.start.line})`)
    const property = css.properties[this.declaration?.property]
    switch (node.type) {
      case "Atrule":
        return node.name === "supports" ? csstree.walk.skip : check(isNew(css["at-rules"][node.name]))
      case "Rule":
        return check(this.rule, "a nested rule")
      case "FeatureRange":
        return check(true, "a range in a query")
      case "Feature":
        return check(isNew(css["at-rules"].media[node.name]))
      case "PseudoClassSelector":
      case "PseudoElementSelector":
        check(node.name === "not" && /[ ,>+~]/.test(csstree.generate(node)), "a list in :not")
        return check(isNew(css.selectors[node.name]))
      case "Declaration": {
        const isGrid = () => this.block.children.some((other) => /^display:(inline-)?grid/.test(csstree.generate(other)))
        check(/gap$/.test(node.property) && !isGrid(), "a gap without `display: grid` in its rule")
        return check(isNew(css.properties[node.property]), node.property)
      }
      case "Identifier":
        return check(isNew(property?.[node.name]))
      case "Function":
        return check(named(css.types, node.name).length > 0 && named(css.types, node.name).every(isNew))
      case "Dimension":
        return check(!/^(px|r?em|ch|fr|vh|vw|deg|m?s)$/.test(node.unit), node.unit)
    }
  })
  return found
}

// The checks must notice these, whatever version of the data they have.
const SCRIPTS = ["a.toSorted()", "a.at(-1)", "a.findLast(b)", "a.replaceChildren()", "a.replaceAll(b, c)", "a ??= b", "class A { #b }", "await a", "/a/d", "Object.hasOwn(a, b)", "structuredClone(a)", "new WeakRef(a)", "AbortSignal.timeout(1)", "crypto.randomUUID()"]
const STYLES = ["a { display: flex; gap: 1px }", "a { inset: 0 }", ":is(a) {}", "a:has(b) {}", "a { aspect-ratio: 1 }", "a { height: 1dvh }", "a { overflow: clip }", "a { color: color-mix(in srgb, red, blue) }", "@layer a;", "a { & b {} }", "@media (width < 1px) {}", ":not(a, b) {}"]
const missed = [...SCRIPTS.filter((text) => !inScript(text).length), ...STYLES.filter((text) => !inStyle(text).length)]
const problems = missed.map((text) => `this check does not notice: ${text}`)

const read = (name) => fs.readFileSync(`${process.argv[2]}/${name}`, "utf8")
const words = new Set()
walk.simple(acorn.parse(read("words.js"), { ecmaVersion: "latest", sourceType: "module" }), {
  Property: ({ key }) => words.add(key.name ?? key.value),
})
for (const name of fs.readdirSync(process.argv[2]).filter((name) => /\.(js|css)$/.test(name))) {
  const text = read(name)
  problems.push(...(name.endsWith(".js") ? inScript : inStyle)(text).map((what) => `${name}: too new for Chrome ${CHROME}: ${what}`))
  for (const [, said] of text.matchAll(/\bt\(\s*("(?:[^"\\]|\\.)*")/g))
    if (!words.has(JSON.parse(said))) problems.push(`${name}: not in words.js: ${said}`)
}
for (const problem of problems) console.error(problem)
process.exitCode = problems.length ? 1 : 0
