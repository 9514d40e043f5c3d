// This file shows the running canary, the unconfirmed change, and how the last ones have ended.
import { get, getEntry } from '../api'
import { abortButton, confirmButton, keyList, promoteButton } from '../dialogs/rollout'
import { h, type Child } from '../lib/dom'
import { count, duration, names, percent, period, revision } from '../lib/format'
import { live } from '../live'
import type { Comparison, Entry, Figures, KeyChange, Rollout, RolloutStatus } from '../types'
import { Card, State, Time, toneOf } from './basics'
import { changesView } from './changes'
import { Table, type Column } from './table'

const outcomeLifetimeMs = 10 * 60_000

export class Rollouts {
  private canary?: RolloutStatus
  private unconfirmed?: RolloutStatus
  private changes?: () => Child
  private comparisons = newComparisonTable()

  /** Each start and each end is a revision, so only the figures of a running canary need polling. */
  async load(signal: AbortSignal, changed: boolean): Promise<void> {
    if (changed || this.canary?.running) this.canary = await get<RolloutStatus>(['canary'], {}, signal)
    if (changed) this.changes = this.canary?.running && (await loadChanges(this.canary.running, signal))
    if (changed) this.unconfirmed = await get<RolloutStatus>(['unconfirmed'], {}, signal)
  }

  view(): Child {
    const running = this.canary?.running
    return [
      lastOutcome('The canary', this.canary),
      lastOutcome('The change', this.unconfirmed),
      running && (
        <Card title="Canary" actions={[abortButton(running), promoteButton(running)]}>
          {facts(running)}
          {running.comparisons && (
            <div class="divided">
              {this.comparisons.view(running.comparisons)}
              <small class="padded divided">Each cell has the figure of the canary, then that of the baseline.</small>
            </div>
          )}
          <div class="padded stack divided">{this.changes?.()}</div>
        </Card>
      ),
    ]
  }
}

/** Each key needs two requests, so the card shows the values of only so many. */
const maxChanges = 20

/** Returns a view of the values that a canary changes. Their new values are stored below gateway/canary/put/. */
async function loadChanges({ keys }: Rollout, signal: AbortSignal): Promise<() => Child> {
  async function changeOf(key: string): Promise<KeyChange> {
    const entries: (Entry | undefined)[] = await Promise.all([key, `gateway/canary/put/${key}`].map((k) => getEntry(k, signal)))
    const [before, after] = entries
    return { key, before, after, change: after ? (before ? 'update' : 'create') : 'delete' }
  }
  const view = changesView(await Promise.all(keys.slice(0, maxChanges).map(changeOf)))
  const more = keys.length - maxChanges
  return () => [view(), more > 0 && <small>The canary changes {count(more, 'more key')}, whose new values are below gateway/canary/put/.</small>]
}

/** The note of the status is about "this node", which is misleading if the dashboard's node runs no gateway. */
export function canaryBanner(note: string): Child {
  return (
    <div class="notice accent row spread">
      <p>
        <b>A canary is running</b>
        {!live.gatewayNode && `: ${note}`}.
      </p>
      <a class="button" href="#/">
        Show the canary
      </a>
    </div>
  )
}

export function unconfirmedBanner(r: Rollout): Child {
  return (
    <div class="notice warn row spread">
      <p>
        <b>
          Revision {revision(r.rev)} is not confirmed{r.message && `: ${r.message}`}
        </b>
        <br />
        {r.by} changed {keyList(r.keys)}. The change is reverted {deadline(r)} unless it is confirmed.
      </p>
      {confirmButton(r)}
    </div>
  )
}

/** A deadline can pass while the cluster has no leader. */
const deadline = (r: Rollout): Child => upcoming(r.deadline)

const upcoming = (at: string): Child => (Date.parse(at) > Date.now() ? <Time at={at} /> : 'shortly')

function facts(r: Rollout): Child {
  const group = (nodes: Rollout['nodes'] = []) => names(nodes.map((n) => n.name))
  const all: Record<string, Child> = {
    Keys: keyList(r.keys),
    'Started by': [`${r.by} in revision ${revision(r.rev)}`, r.message && <small>{r.message}</small>],
    'Canary nodes': group(r.nodes),
    Baseline: r.appliesAt ? `The ${period(r.periodMs ?? 0)} before the change` : group(r.baseline),
    State: state(r),
    Deadline: ['Aborted ', deadline(r), ' unless it is promoted', r.manual && ' by hand'],
  }
  return (
    <dl class="facts padded">
      {Object.entries(all).map(([name, value]) => (
        <div>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

function state({ problem, manual, waiting, appliesAt, measuredMs = 0, periodMs = 0 }: Rollout): Child {
  if (problem) return <span class="warn">No figures: {problem}</span>
  if (waiting && appliesAt) return ['Measuring the baseline with the old values; the change applies ', upcoming(appliesAt)]
  if (measuredMs === 0) return 'Warming up'
  const measured = `Measured for ${period(measuredMs)}`
  if (manual) return `${measured}, waiting for a manual decision`
  return measuredMs > periodMs ? `${measured}, waiting for evidence` : `${measured} of ${period(periodMs)}`
}

function newComparisonTable(): Table<Comparison> {
  const both = (title: string, show: (f: Figures) => string): Column<Comparison> => ({
    title,
    cell: (c) => [show(c.canary), <span class="muted"> / {show(c.baseline)}</span>],
  })
  const share = (n: number, f: Figures) => (f.requests > 0 ? percent(n / f.requests) : '–')
  return new Table<Comparison>({
    columns: [
      { title: 'Subject', cell: (c) => <code>{c.subject}</code> },
      both('Requests', (f) => f.requests.toLocaleString('en')),
      both('5xx', (f) => share(f.serverErrors, f)),
      both('4xx', (f) => share(f.clientErrors, f)),
      both('Median', (f) => duration(f.p50Ms)),
      both('p90', (f) => duration(f.p90Ms)),
      { title: 'Verdict', cell: (c) => [<State state={c.verdict} />, c.detail && <small>{c.detail}</small>] },
    ],
    key: (c) => c.subject,
    empty: 'There are no figures yet.',
  })
}

function lastOutcome(subject: string, status: RolloutStatus | undefined): Child {
  const o = status?.outcomes[0]
  if (!o || status?.running || Date.now() - Date.parse(o.at) > outcomeLifetimeMs) return undefined
  // An outcome lists only its first keys, so their number is unknown.
  const keys = o.keys.slice(0, 3).join(', ') + (o.keys.length > 3 ? ' and others' : '')
  return (
    <p class={`notice ${toneOf(o.result)}`}>
      <b>
        {subject} of {keys} was {o.result} <Time at={o.at} />
      </b>
      <br />
      Revision {revision(o.rev)} by {o.by}: {o.reason}
    </p>
  )
}
