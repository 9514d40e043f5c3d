import { ApiError, UnknownOutcome } from '../api'
import { h, type Child } from '../lib/dom'
import { relative } from '../lib/format'
import { isDenied, pollError } from '../live'
import type { Fault } from '../types'

export type Tone = 'good' | 'warn' | 'bad' | 'plain' | 'accent'

const statesByTone: [Tone, string[]][] = [
  ['good', ['live', 'healthy', 'answering', 'closed', 'taken', 'create', 'ok', 'promoted', 'confirmed']],
  ['warn', ['shadowed', 'maintenance', 'draining', 'degraded', 'orphaned', 'half-open', 'inconclusive', 'refusing', 'slow', 'warning', 'stopped']],
  ['bad', ['invalid', 'unhealthy', 'ejected', 'open', 'failed', 'delete', 'worse', 'aborted', 'reverted', 'failing', 'critical', 'down']],
]

export const toneOf = (state: string): Tone => statesByTone.find(([, states]) => states.includes(state))?.[0] ?? 'plain'

export const Badge = (p: { tone: Tone; children: Child }) => <span class={`badge ${p.tone}`}>{p.children}</span>

/** Shows a state from the API in its color. */
export function State({ state }: { state: string }) {
  return <Badge tone={toneOf(state)}>{state}</Badge>
}

export const href = (section: string, id: string): string => `#/${section}/${encodeURIComponent(id)}`

export const Link = (p: { section: 'routes' | 'clusters'; id: string }) => <a href={href(p.section, p.id)}>{p.id}</a>

export const Time = ({ at }: { at: string }) => (
  <time datetime={at} title={new Date(at).toLocaleString()}>
    {relative(at)}
  </time>
)

/** Shows names such as hosts, with line breaks only between them, and after their slashes and the dots before a letter. */
export const Hosts = ({ text }: { text: string }) => (
  <span>{text.split(/(?<= )|(?<=.\/)(?!\/)|(?<=\.)(?=\D)/).map((part) => [<span class="unbroken">{part}</span>, <wbr />])}</span>
)

export const Empty = (p: { children: Child }) => <p class="empty">{p.children}</p>

/** Says why data is missing. */
export function loadingText(): string {
  if (!pollError()) return 'Loading…'
  return isDenied(pollError()) ? 'Your token may not read this.' : 'This is not loaded yet.'
}

export const Loading = () => <Empty>{loadingText()}</Empty>

export function Heading(p: { title: string; detail?: Child; children?: Child }) {
  return (
    <div class="heading">
      <div>
        <h1>{p.title}</h1>
        <p class="muted">{p.detail}</p>
      </div>
      <div class="row">{p.children}</div>
    </div>
  )
}

export function Card(p: { title: string; actions?: Child; children: Child }) {
  return (
    <section class="card" aria-label={p.title}>
      <header>
        <h2>{p.title}</h2>
        <div class="row">{p.actions}</div>
      </header>
      {p.children}
    </section>
  )
}

export function Faults({ faults }: { faults: Fault[] }) {
  return (
    <ul>
      {faults.map((f) => {
        const subject = [f.key, f.field, f.value && JSON.stringify(f.value)].filter(Boolean).join(' ')
        return (
          <li>
            {f.line !== undefined && `Line ${f.line}: `}
            {subject && [<code>{subject}</code>, ': ']}
            {f.problem}
          </li>
        )
      })}
    </ul>
  )
}

export function errorMessage(error: unknown, advice?: string): Child {
  if (!error) return undefined
  const faults = error instanceof ApiError ? error.faults : []
  return (
    <div class="notice bad" role="alert">
      {faults.length > 0 ? <Faults faults={faults} /> : <p>{error instanceof Error ? error.message : String(error)}</p>}
      {error instanceof UnknownOutcome && <p>The change may have been made.</p>}
      {advice && <p>{advice}</p>}
    </div>
  )
}
