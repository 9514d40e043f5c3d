import { call } from '../api'
import { h, type Child } from '../lib/dom'
import { names } from '../lib/format'
import type { Attention } from '../types'
import { finish, openDialog, writeButton } from './dialog'

async function dismiss(id: string): Promise<void> {
  const body = JSON.stringify({ ids: [id] })
  const done = await call<{ subjects: string[]; unreachable?: string[] }>('POST', ['problems', 'dismiss'], { body })
  finish(`Dismissed ${names(done.subjects)}.`, done)
}

/** Returns the button that makes all nodes forget an outage. */
export function dismissButton(problem: Attention): Child {
  const body = (): Child => [
    <p>{problem.title}.</p>,
    <p>If this is intended, all nodes can forget it. It is reported again only after clients have been served. Broader routes then get the requests of a service that is down.</p>,
  ]
  const action = { label: 'Dismiss on all nodes', run: (): Promise<void> => dismiss(problem.id) }
  return writeButton('Dismiss as intended', () => openDialog({ title: 'Dismiss the problem', body, action }))
}
