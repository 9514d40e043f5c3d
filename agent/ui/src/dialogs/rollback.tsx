import { call, get, type Query } from '../api'
import { changesView } from '../components/changes'
import { h, type Child, type Fields } from '../lib/dom'
import { count, names, revision } from '../lib/format'
import type { KeyChange, Restored } from '../types'
import { MessageField, openDialog, runInDialog, write } from './dialog'
import { remarksView, tryWrite } from './openings'
import { keyList } from './rollout'

/** Previews a rollback of the keys under prefix. */
export const rollback = (to: string, prefix: string): Promise<void> =>
  review(`Roll back to revision ${revision(to)}`, 'Roll back', { to, prefix })

/** The keys that nodes keep for themselves. */
export const records = /^(cluster|gateway\/canary)(\/|$)/

/** Previews the undo of one revision, for its keys under prefix. If it has other keys too, it offers to undo all. */
export async function undo(rev: string, prefix: string): Promise<void> {
  const keysUnder = async (under: string): Promise<string[]> =>
    (await get<{ changes: KeyChange[] }>(['diff'], { to: rev, prefix: under })).changes.map((c) => c.key)
  const [all = [], selected] = prefix ? await Promise.all(['', prefix].map(keysUnder)) : []
  const undone = new Set(selected)
  const others = all.filter((key) => !undone.has(key) && !records.test(key))
  const rest = others.length > 0 && (
    <div class="notice warn row spread">
      <p>This revision has also changed {keyList(others)}. This undo doesn’t include that.</p>
      <button type="button" onclick={() => runInDialog(() => undo(rev, ''))}>
        Undo all keys
      </button>
    </div>
  )
  await review(`Undo revision ${revision(rev)}`, 'Undo', { undo: rev, prefix }, rest)
}

/** The write fails if one of its keys changes after the preview. */
async function review(title: string, label: string, query: Query, note?: Child): Promise<void> {
  const [trial, opened] = await tryWrite((accept) => call<Restored>('POST', ['rollback'], { body: '{}', query: { ...query, dryRun: 1, accept } }))
  const { base, revisions, changes, skipped } = trial
  const remarks = await remarksView(trial, opened, changes)
  const run = (field: Fields) =>
    write('POST', ['rollback'], { body: '{}', query: { ...query, base, message: field('message'), accept: field('accept') } })
  const preview = changesView(changes)
  const differs = changes.length > 0
  openDialog({
    title,
    wide: true,
    body: () => [
      differs && (
        <p>
          This changes {count(changes.length, 'key')} in {count(revisions, 'new revision')}
          {query.prefix && ` under ${query.prefix}`}.
        </p>
      ),
      note,
      revisions > 1 ? <p>The difference is too large to show: {names(changes.map((c) => c.key))}.</p> : preview(),
      skipped.length > 0 && (
        <p class="notice warn">
          These credentials differ too, but stay as they are: {names(skipped.map((s) => s.key))}.
        </p>
      ),
      remarks,
      differs && <MessageField />,
    ],
    action: differs ? { label, run } : undefined,
  })
}
