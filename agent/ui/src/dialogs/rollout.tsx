// This file ends a canary or an unconfirmed change. Each call passes the id that the user has seen, so it can't end
// one that has started since.
import { h, type Child, type Fields } from '../lib/dom'
import { names, revision } from '../lib/format'
import type { Rollout } from '../types'
import { MessageField, openDialog, write, writeButton } from './dialog'

/** The API lists as many keys in an outcome. */
const maxKeys = 20

export const keyList = (keys: string[]): Child => <code>{names(keys, keys.length, maxKeys)}</code>

export function promoteButton(r: Rollout): Child {
  const worse = r.comparisons?.filter((c) => c.verdict === 'worse').map((c) => c.subject) ?? []
  return endButton(r, ['canary', 'promote'], 'Promote', 'Promote the canary', [
    <p>All nodes will serve the new values of {keyList(r.keys)}.</p>,
    worse.length > 0 && <p class="notice warn">The canary is worse than the baseline for {names(worse)}.</p>,
  ])
}

export function abortButton(r: Rollout): Child {
  const effect = <p>The new values of {keyList(r.keys)} will be discarded. All nodes will serve the old ones.</p>
  return endButton(r, ['canary', 'abort'], 'Abort', 'Abort the canary', effect)
}

export function confirmButton(r: Rollout): Child {
  const effect = <p>The change of {keyList(r.keys)} will not be reverted.</p>
  return endButton(r, ['confirm'], 'Confirm', `Confirm revision ${revision(r.rev)}`, effect)
}

function endButton({ id }: Rollout, path: string[], label: string, title: string, effect: Child): Child {
  const run = (field: Fields) => write('POST', path, { body: '{}', query: { id, message: field('message') } })
  const open = () => openDialog({ title, body: () => [effect, <MessageField />], action: { label, run } })
  return writeButton(label, open)
}
