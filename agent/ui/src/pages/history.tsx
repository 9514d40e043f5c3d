import { get } from '../api'
import { Card, Empty, errorMessage, Heading, href, Loading, Time } from '../components/basics'
import { changesView } from '../components/changes'
import { opens, writeButton } from '../dialogs/dialog'
import { rollback, undo } from '../dialogs/rollback'
import { h, onSubmit, redraw, type Child } from '../lib/dom'
import { names, revision } from '../lib/format'
import { isDenied, refresh, type Page } from '../live'
import type { KeyChange, Revision } from '../types'

interface History {
  revisions: Revision[]
  more: boolean
  oldest: string
  oldestArchived?: string
}

/** The keys that nodes keep for themselves. They are shown only if the filter names them. */
const records = /^(cluster|gateway\/canary)(\/|$)/

/** Returns the key of the route whose id is the filter, if the history has it. Any other filter is a prefix. */
async function prefixOf(filter: string, signal: AbortSignal): Promise<string> {
  if (!/^[\w.-]+$/.test(filter)) return filter
  const prefix = `gateway/routes/${filter.toLowerCase()}`
  try {
    return (await get<History>(['history'], { prefix, limit: 1 }, signal)).revisions.length > 0 ? prefix : filter
  } catch (error) {
    if (isDenied(error)) return filter
    throw error
  }
}

/** Shows the revisions that changed a key under a prefix. */
export class HistoryPage implements Page {
  readonly title = 'History'
  private history?: History
  /** The last revision of each newer page. */
  private cursors: string[] = []
  private selected?: { revision: Revision; changes: () => Child }

  private prefix = ''

  constructor(private filter: string) {}

  async load(signal: AbortSignal, changed: boolean): Promise<void> {
    if (!changed) return
    this.prefix = await prefixOf(this.filter, signal)
    this.history = await get<History>(
      ['history'],
      { prefix: this.prefix, exclude: records.test(this.prefix) ? undefined : 'cluster/', limit: 25, before: this.cursors.at(-1) },
      signal,
    )
    const [newest] = this.history.revisions
    if (!this.selected && newest) void this.select(newest)
  }

  view(): Child {
    return [
      <Heading title="History" detail="Who changed the configuration, when and why">
        <form class="row" onsubmit={onSubmit((field) => location.assign(href('history', field('prefix'))))}>
          <input
            type="search"
            name="prefix"
            aria-label="Route id, key or prefix"
            placeholder="Route id, key or prefix"
            value={this.filter}
          />
          <button>Filter</button>
        </form>
      </Heading>,
      <div class="columns history">
        <Card title="Revisions">{this.history ? this.list(this.history) : <Loading />}</Card>
        {this.selected && this.detail(this.selected.revision, this.selected.changes())}
      </div>,
    ]
  }

  private async select(r: Revision): Promise<void> {
    const selected = { revision: r, changes: (): Child => <Loading /> }
    this.selected = selected
    redraw()
    try {
      const { changes } = await get<{ changes: KeyChange[] }>(['diff'], { to: r.rev, prefix: this.prefix })
      selected.changes = changesView(changes.filter((c) => records.test(this.prefix) || !records.test(c.key)))
    } catch (error) {
      selected.changes = () => errorMessage(error)
    }
    redraw()
  }

  private turnTo(cursors: string[]): void {
    this.cursors = [...new Set(cursors)] // a double click adds the same cursor twice
    refresh()
  }

  private list({ revisions, more, oldest, oldestArchived }: History): Child {
    const last = revisions.at(-1)
    const start = revision(oldestArchived ?? oldest)
    const beginning = !more && start !== '0' && (
      <small class="padded divided">
        This node’s history begins after revision {start}. A node that joined earlier may have older ones.
      </small>
    )
    const keys = this.prefix ? `a key under ${this.prefix}` : 'a key'
    if (!last) return [<Empty>No revision {beginning && `after ${start} `}has changed {keys}.</Empty>, beginning]
    return [
      <ol class="revisions">{revisions.map((r) => this.item(r))}</ol>,
      beginning,
      (more || this.cursors.length > 0) && (
        <div class="row pager">
          <button disabled={this.cursors.length === 0} onclick={() => this.turnTo(this.cursors.slice(0, -1))}>
            Newer
          </button>
          <button disabled={!more} onclick={() => this.turnTo([...this.cursors, last.rev])}>
            Older
          </button>
        </div>
      ),
    ]
  }

  private item(r: Revision): Child {
    return (
      <li key={r.rev}>
        <button aria-current={r.rev === this.selected?.revision.rev && 'true'} onclick={() => this.select(r)}>
          <code>{revision(r.rev)}</code>
          <span>
            {r.reason ?? names(r.changes?.map((c) => `${c.change} ${c.key}`) ?? [], r.keys, 1)}
            <small>
              {r.by} · <Time at={r.at} />
            </small>
          </span>
        </button>
      </li>
    )
  }

  private detail(r: Revision, changes: Child): Child {
    const buttons = [
      writeButton('Undo this change', opens(() => undo(r.rev, this.prefix))),
      writeButton('Roll back to this revision', opens(() => rollback(r.rev, this.prefix))),
    ]
    return (
      <Card title={`Revision ${revision(r.rev)}`} actions={buttons}>
        <div class="padded stack">
          <p>
            <b>{r.reason}</b>
            <small>
              By {r.by}
              {r.node && ` on ${r.node}`}, {new Date(r.at).toLocaleString()}
            </small>
          </p>
          {changes}
        </div>
      </Card>
    )
  }
}
