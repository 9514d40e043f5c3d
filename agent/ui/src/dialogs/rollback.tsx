import { call } from '../api'
import { changesView } from '../components/changes'
import { h, type Fields } from '../lib/dom'
import { count, names, revision } from '../lib/format'
import type { Restored } from '../types'
import { MessageField, noticeList, openDialog, write } from './dialog'

/** Previews a rollback of the keys under prefix. The rollback fails if one of them changes after the preview. */
export async function rollback(to: string, prefix: string): Promise<void> {
  const query = { to, prefix }
  const { base, revisions, changes, skipped, notices } = await call<Restored>('POST', ['rollback'], {
    body: '{}',
    query: { ...query, dryRun: 1 },
  })
  const run = (field: Fields) =>
    write('POST', ['rollback'], { body: '{}', query: { ...query, base, message: field('message') } })
  const preview = changesView(changes)
  const differs = changes.length > 0
  openDialog({
    title: `Roll back to revision ${revision(to)}`,
    wide: true,
    body: () => [
      differs && (
        <p>
          This changes {count(changes.length, 'key')} in {count(revisions, 'new revision')}
          {prefix && ` under ${prefix}`}.
        </p>
      ),
      revisions > 1 ? <p>The difference is too large to show: {names(changes.map((c) => c.key))}.</p> : preview(),
      skipped.length > 0 && (
        <p class="notice warn">
          These credentials differ too, but stay as they are: {names(skipped.map((s) => s.key))}.
        </p>
      ),
      noticeList(notices),
      differs && <MessageField />,
    ],
    action: differs ? { label: 'Roll back', run } : undefined,
  })
}
