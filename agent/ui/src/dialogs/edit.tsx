// Each edit is first tried as a dry run, and shown for review. It is written only if the key has not changed since
// the editor was opened.
import { call, getEntry } from '../api'
import { href } from '../components/basics'
import { changesView } from '../components/changes'
import { h, type Child, type Fields } from '../lib/dom'
import { valueText } from '../lib/format'
import type { Entry, KeyChange, Receipt } from '../types'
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

export function create(kind: keyof typeof examples, id = '', text = examples[kind]): void {
  async function run(field: Fields) {
    const key = `gateway/${kind}s/${field('id').toLowerCase()}`
    if (await getEntry(key)) throw new Error(`${key} exists already. Choose another id, or edit that ${kind}.`)
    await review(key, undefined, field('value'), () => create(kind, field('id'), field('value')))
  }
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

/** Checks a change, and asks for confirmation. Without before, the key must be new. Without body, it is deleted. */
export async function review(key: string, before?: Entry, body?: string, back?: () => void): Promise<void> {
  const deletes = body === undefined
  const method = deletes ? 'DELETE' : 'PUT'
  const path = ['kv', ...key.split('/')]
  const condition: Record<string, string> = before ? { 'If-Match': `"${before.modRev}"` } : { 'If-None-Match': '*' }
  const isJson = /^\{\s*"/.test(body ?? '') // YAML can begin with a brace too
  const headers = { ...condition, 'Content-Type': isJson ? 'application/json' : 'application/yaml' }
  const trial = await call<Receipt & Entry>(method, path, { body, headers, query: { dryRun: 1 } })
  const change: KeyChange = deletes
    ? { key, change: 'delete', before }
    : { key: trial.key, change: before ? 'update' : 'create', before, after: trial }
  const changes = changesView([change])
  openDialog({
    title: 'Review the change',
    wide: true,
    body: () => [changes(), noticeList(trial.notices), <MessageField />],
    action: {
      label: deletes ? 'Delete' : 'Save',
      run: (field) => write(method, path, { body, headers, query: { message: field('message') } }),
    },
    back,
  })
}
