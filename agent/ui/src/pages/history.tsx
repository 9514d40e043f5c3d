import { get } from '../api'
import { Card, Empty, errorMessage, Heading, href, Loading, Time } from '../components/basics'
import { changesView } from '../components/changes'
import { opens } from '../dialogs/dialog'
import { rollback } from '../dialogs/rollback'
import { h, onSubmit, redraw, type Child } from '../lib/dom'
import { names, revision } from '../lib/format'
import { refresh, type Page } from '../live'
import type { KeyChange, Revision } from '../types'

interface History {
  revisions: Revision[]
  more: boolean
}

/** Shows the revisions that changed a key under a prefix. */
export class HistoryPage implements Page {
  readonly title = 'History'
  private history?: History
  /** The last revision of each newer page. */
  private cursors: string[] = []
  private selected?: { revision: Revision; changes: () => Child }

  constructor(private prefix: string) {}

  async load(signal: AbortSignal, changed: boolean): Promise<void> {
    if (!changed) return
    this.history = await get<History>(
      ['history'],
      { prefix: this.prefix, exclude: this.prefix ? undefined : 'cluster/', limit: 25, before: this.cursors.at(-1) },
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
            aria-label="Key or prefix"
            placeholder="Key or prefix"
            value={this.prefix}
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
      selected.changes = changesView(
        (await get<{ changes: KeyChange[] }>(['diff'], { to: r.rev, prefix: this.prefix })).changes,
      )
    } catch (error) {
      selected.changes = () => errorMessage(error)
    }
    redraw()
  }

  private turnTo(cursors: string[]): void {
    this.cursors = [...new Set(cursors)] // a double click adds the same cursor twice
    refresh()
  }

  private list({ revisions, more }: History): Child {
    const last = revisions.at(-1)
    if (!last) return <Empty>No revision has changed {this.prefix ? `a key under ${this.prefix}` : 'a key'}.</Empty>
    return [
      <ol class="revisions">{revisions.map((r) => this.item(r))}</ol>,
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
    const button = <button onclick={opens(() => rollback(r.rev, this.prefix))}>Roll back to this revision</button>
    return (
      <Card title={`Revision ${revision(r.rev)}`} actions={button}>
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
