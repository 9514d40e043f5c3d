// Each edit is first tried as a dry run, and shown for review. It is written only if the key has not changed since
// the editor was opened.
import { ApiError, call, getEntry } from '../api'
import { Faults, href } from '../components/basics'
import { changesView } from '../components/changes'
import { h, type Child, type Fields } from '../lib/dom'
import { valueText } from '../lib/format'
import type { Cluster, Entry, Finding, KeyChange, Receipt } from '../types'
import { MessageField, noticeList, openDialog, opens, write } from './dialog'

const examples = {
  route: 'path: /shop/{**rest}\nbackends:\n  - http://127.0.0.1:9001',
  cluster: 'destinations:\n  a:\n    address: http://127.0.0.1:9001',
}

/** Returns the buttons that edit and delete a stored key, and a link to its history. */
export function entryActions({ key }: Entry): Child {
  return [
    <a class="button" href={href('history', key)}>
      History
    </a>,
    <button onclick={opens(async () => review(key, await readAgain(key)))}>Delete</button>,
    <button class="primary" onclick={opens(async () => edit(await readAgain(key)))}>
      Edit
    </button>,
  ]
}

async function readAgain(key: string): Promise<Entry> {
  const entry = await getEntry(key)
  if (!entry) throw new Error(`${key} no longer exists.`)
  return entry
}

const valueField = (text: string) => (
  <label>
    Value, as JSON or YAML{' '}
    <textarea name="value" rows="16" spellcheck="false" required>
      {text}
    </textarea>
  </label>
)

type Kind = keyof typeof examples

async function reviewNew(kind: Kind, id: string, text: string): Promise<void> {
  const key = `gateway/${kind}s/${id.toLowerCase()}`
  if (await getEntry(key)) throw new Error(`${key} exists already. Choose another id, or edit that ${kind}.`)
  await review(key, undefined, text, () => create(kind, id, text))
}

export const createSimpleRoute = (id: string, path: string, backend: string): Promise<void> =>
  reviewNew('route', id, valueText({ value: { path, backends: [backend] } }))

export function create(kind: Kind, id = '', text = examples[kind]): void {
  const run = (field: Fields): Promise<void> => reviewNew(kind, field('id'), field('value'))
  openDialog({
    title: `New ${kind}`,
    wide: true,
    body: () => [
      <label>
        Id <input name="id" value={id} autocomplete="off" required />
      </label>,
      valueField(text),
    ],
    action: { label: 'Review', run },
  })
}

function edit(entry: Entry, text = valueText(entry)): void {
  const run = (field: Fields) => review(entry.key, entry, field('value'), () => edit(entry, field('value')))
  openDialog({ title: `Edit ${entry.key}`, wide: true, body: () => valueField(text), action: { label: 'Review', run } })
}

/** Returns the button that edits a cluster without a stored key. */
export function editClusterButton({ id, source }: Cluster): Child {
  const [route = '', purpose] = id.split(':') // such as shop:forwardAuth, whose settings are in the route
  async function open(): Promise<void> {
    if (!purpose) return editSettings(id, source)
    const entry = await getEntry(`gateway/routes/${route}`)
    if (!entry) throw new Error(`This cluster is a part of the route ${route}, which comes from a file. Change it there.`)
    edit(entry)
  }
  return (
    <button class="primary" onclick={opens(open)}>
      Edit
    </button>
  )
}

const destinationNotes: Record<string, string> = {
  announced: 'The destinations remain the announced instances.',
  operator: 'The destinations remain the backends of the route with this id.',
  static: 'If a file defines this cluster, the stored key takes its place.',
}

function editSettings(id: string, source: string, text = ''): void {
  const key = `gateway/clusters/${id}`
  async function run(field: Fields): Promise<void> {
    await review(key, undefined, await withFileValue(key, field('value')), () => editSettings(id, source, field('value')))
  }
  const body = (): Child => [
    <p>
      Write the settings to change, such as <code>{'health: {active: {path: /up}}'}</code>. {destinationNotes[source]}
    </p>,
    valueField(text),
  ]
  openDialog({ title: `Edit ${key}`, wide: true, body, action: { label: 'Review', run } })
}

/** Merges text into the value that a file has for a key, if there is one. Otherwise the new key would drop its other fields. */
async function withFileValue(key: string, text: string): Promise<string> {
  try {
    return valueText(await call<Entry>('PATCH', ['kv', ...key.split('/')], { body: text, headers: contentType(text), query: { dryRun: 1 } }))
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return text
    throw error
  }
}

function contentType(text = ''): Record<string, string> {
  const isJson = /^\{\s*"/.test(text) // YAML can begin with a brace too
  return { 'Content-Type': isJson ? 'application/json' : 'application/yaml' }
}

/** Checks a change, and asks for confirmation. Without before, the key must be new. Without body, it is deleted. */
export async function review(key: string, before?: Entry, body?: string, back?: () => void): Promise<void> {
  const deletes = body === undefined
  const method = deletes ? 'DELETE' : 'PUT'
  const path = ['kv', ...key.split('/')]
  const condition: Record<string, string> = before ? { 'If-Match': `"${before.modRev}"` } : { 'If-None-Match': '*' }
  const headers = { ...condition, ...contentType(body) }
  const dryRun = (accept = '') => call<Receipt & Entry>(method, path, { body, headers, query: { dryRun: 1, accept } })
  let opened: Finding[] = []
  const trial = await dryRun().catch((error: unknown) => {
    if (!(error instanceof ApiError) || error.findings.length === 0) throw error
    opened = error.findings
    return dryRun(namesOf(opened))
  })
  const notices = trial.notices.filter((n) => !opened.some((f) => n.key === f.keys[0] && n.problem.startsWith(f.text)))
  const change: KeyChange = deletes
    ? { key, change: 'delete', before }
    : { key: trial.key, change: before ? 'update' : 'create', before, after: trial }
  const changes = changesView([change])
  openDialog({
    title: 'Review the change',
    wide: true,
    body: () => [changes(), openingsView(opened), noticeList(notices), <MessageField />],
    action: {
      label: deletes ? 'Delete' : 'Save',
      run: (field) => write(method, path, { body, headers, query: { message: field('message'), accept: field('accept') } }),
    },
    back,
  })
}

export const namesOf = (findings: Finding[]): string => findings.map((f) => `${f.code}:${f.keys[0]}`).join(',')

/** Shows what a write would open. The node refuses the write unless the field accept names these findings. */
export function openingsView(findings: Finding[]): Child {
  if (findings.length === 0) return undefined
  const faults = findings.map((f) => ({ key: f.keys[0], problem: [f.text, f.remedy].filter(Boolean).join('; ') }))
  return (
    <div class="notice bad stack" role="alert">
      <p>This change opens protected requests. Nothing has been written yet.</p>
      <Faults faults={faults} />
      <label class="check">
        <input type="checkbox" name="accept" value={namesOf(findings)} required /> Open these requests
      </label>
    </div>
  )
}
