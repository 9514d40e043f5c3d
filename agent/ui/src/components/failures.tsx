import { get } from '../api'
import { h, redraw, type Child } from '../lib/dom'
import type { Failure, Failures } from '../types'
import { Card, Hosts, Time } from './basics'
import { Table } from './table'

const limit = 20

/** The newest failures of a route on all nodes. */
export class RecentFailures {
  private failures: Failures | undefined
  private error = ''
  private loading = false
  private table = new Table<Failure>({
    columns: [
      { title: 'Time', cell: (f: Failure): Child => [<Time at={f.at} />, <small>{f.node}</small>] },
      {
        title: 'Request',
        cell: (f: Failure): Child => [<code>{`${f.method ?? ''} ${f.path ?? ''}`}</code>, <small>{f.correlationId}{f.consumer && `, of ${f.consumer}`}</small>],
      },
      {
        title: 'Failure',
        cell: (f: Failure): Child => [<b>{f.grpcStatus ? `gRPC ${f.grpcStatus}` : `${f.status} ${f.code ?? ''}`}</b>, [f.cause, f.observed].map((text) => text && <small>{text}</small>)],
      },
      { title: 'Client', cell: (f: Failure): Child => (f.client ? <code>{f.client}</code> : '–') },
      { title: 'Destination', cell: (f: Failure): Child => (f.destination ? <code><Hosts text={f.destination} /></code> : '–') },
    ],
    key: (f: Failure): string => `${f.node} ${f.at} ${f.correlationId}`,
    empty: 'This route has no recent failures.',
  })

  constructor(private route: string) {}

  /** Loads in the background, because a slow node can delay the response for seconds. */
  async load(signal: AbortSignal): Promise<void> {
    if (this.loading) return
    this.loading = true
    try {
      this.failures = await get<Failures>(['failures'], { route: this.route, limit }, signal)
      this.failures.requests.reverse()
      this.error = ''
    } catch (error: unknown) {
      if (!signal.aborted) this.error = error instanceof Error ? error.message : String(error)
    }
    this.loading = false
    redraw()
  }

  view(): Child {
    return (
      <Card title="Recent failures">
        {this.error ? <p class="padded">{this.error}</p> : this.table.view(this.failures?.requests)}
        {this.failures?.missing?.map((m): Child => (
          <p class="padded muted">{`The failures of node ${m.node} are missing: ${m.problem}`}</p>
        ))}
      </Card>
    )
  }
}
