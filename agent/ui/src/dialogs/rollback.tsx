import { ApiError, call, type Query } from '../api'
import { changesView } from '../components/changes'
import { h, type Fields } from '../lib/dom'
import { count, names, revision } from '../lib/format'
import type { Finding, Restored } from '../types'
import { MessageField, noticeList, openDialog, write } from './dialog'
import { namesOf, openingsView } from './edit'

/** Previews a rollback of the keys under prefix. */
export const rollback = (to: string, prefix: string): Promise<void> =>
  review(`Roll back to revision ${revision(to)}`, 'Roll back', { to, prefix })

/** Previews the undo of one revision, for its keys under prefix. */
export const undo = (rev: string, prefix: string): Promise<void> =>
  review(`Undo revision ${revision(rev)}`, 'Undo', { undo: rev, prefix })

/** The write fails if one of its keys changes after the preview. */
async function review(title: string, label: string, query: Query): Promise<void> {
  const dryRun = (accept = '') => call<Restored>('POST', ['rollback'], { body: '{}', query: { ...query, dryRun: 1, accept } })
  let opened: Finding[] = []
  const { base, revisions, changes, skipped, notices } = await dryRun().catch((error: unknown) => {
    if (!(error instanceof ApiError) || error.findings.length === 0) throw error
    opened = error.findings
    return dryRun(namesOf(opened))
  })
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
      revisions > 1 ? <p>The difference is too large to show: {names(changes.map((c) => c.key))}.</p> : preview(),
      skipped.length > 0 && (
        <p class="notice warn">
          These credentials differ too, but stay as they are: {names(skipped.map((s) => s.key))}.
        </p>
      ),
      openingsView(opened),
      noticeList(notices),
      differs && <MessageField />,
    ],
    action: differs ? { label, run } : undefined,
  })
}
