// This file lists the listeners and the policies below the routes.
import { h, type Child } from '../lib/dom'
import { count } from '../lib/format'
import { isTeam, live } from '../live'
import type { Policy, Route } from '../types'
import { Badge, Card } from './basics'
import { Table } from './table'

const defaultListeners = ['http', 'https']
/** The status also has these addresses, which serve no routes. */
const otherAddresses = ['admin', 'socket', 'metrics', 'gossip', 'http3']

export interface Listener {
  name: string
  address?: string
  problem?: string
}

/** Returns the listeners for clients of the node whose routes are shown. */
export function listeners(): Listener[] {
  const { listeners: open = {}, closedListeners: closed = {} } = live.status ?? {}
  return Object.keys({ ...open, ...closed })
    .filter((name) => !otherAddresses.includes(name))
    .map((name) => ({ name, address: open[name], problem: closed[name] }))
}

export const namedListeners = (): Listener[] => listeners().filter((l) => !defaultListeners.includes(l.name))

/** Returns how many routes use each name. */
function tally(routes: Route[], namesOf: (r: Route) => string[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const name of routes.filter((r) => !r.hidden && r.state !== 'disabled').flatMap(namesOf)) counts.set(name, (counts.get(name) ?? 0) + 1)
  return counts
}

const number = (n: number): string => n.toLocaleString('en')

function limitOf(p: Policy): Child {
  const scope = p.scope === 'cluster' ? 'on all nodes together' : 'on each node'
  return p.limit ? [`${number(p.limit)} in ${p.window}`, <small>{scope}</small>] : <span class="muted">–</span>
}

export class ListenersAndPolicies {
  private policies?: Policy[]
  private routesOn = new Map<string, number>()
  private routesWith = new Map<string, number>()

  private listenerTable = new Table<Listener>({
    columns: [
      { title: 'Listener', cell: (l) => l.name },
      { title: 'Address', cell: (l) => (l.problem ? [<Badge tone="bad">closed</Badge>, <small>{l.problem}</small>] : <code>{l.address}</code>) },
      { title: 'Serves', cell: (l) => count(this.routesOn.get(l.name) ?? 0, 'route') },
    ],
    key: (l) => l.name,
    empty: 'This node has no listener for clients.',
  })

  private policyTable = new Table<Policy>({
    columns: [
      { title: 'Policy', cell: (p) => [p.name, <small>by {p.by}</small>] },
      { title: 'Limit', cell: limitOf },
      { title: 'Quota', optional: true, cell: (p) => p.quota !== undefined && `${number(p.quota)} in a ${p.period}` },
      { title: 'Named by', cell: (p) => count(this.routesWith.get(p.name) ?? 0, 'route') },
    ],
    key: (p) => p.name,
    empty: 'There are no rate limits. Add one with agent config set gateway/policies/NAME limit=100.',
  })

  set(routes: Route[], policies: Policy[]): void {
    this.policies = policies
    this.routesOn = tally(routes, (r) => r.listeners ?? defaultListeners)
    this.routesWith = tally(routes, (r) => r.policies ?? [])
  }

  view(): Child {
    const showsPolicies: boolean = !isTeam() || Boolean(this.policies?.length)
    return (
      <div class="columns">
        <Card title="Listeners">{this.listenerTable.view(this.policies && listeners())}</Card>
        {showsPolicies && <Card title="Policies">{this.policyTable.view(this.policies)}</Card>}
      </div>
    )
  }
}
