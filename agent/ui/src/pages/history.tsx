import { get } from '../api'
import { Card, Empty, errorMessage, Heading, href, Loading, Time } from '../components/basics'
import { changesView } from '../components/changes'
import { opens, writeButton } from '../dialogs/dialog'
import { records, rollback, undo } from '../dialogs/rollback'
import { h, onSubmit, redraw, type Child } from '../lib/dom'
import { names, revision } from '../lib/format'
import { isDenied, isWrongInput, refresh, type Page } from '../live'
import type { KeyChange, Revision } from '../types'

interface History {
  revisions: Revision[]
  more: boolean
  oldest: string
  oldestArchived?: string
}

/** Returns the key of the route whose id is the filter, or else the filter as a prefix, if the history has it. Otherwise it returns "". */
async function prefixOf(filter: string, signal: AbortSignal): Promise<string> {
  if (!/^([\w.~:@+=-]+\/)*[\w.~:@+=-]+\/?$/.test(filter)) return ''
  for (const prefix of filter.includes('/') ? [filter] : [`gateway/routes/${filter.toLowerCase()}`, filter]) {
    try {
      if ((await get<History>(['history'], { prefix, limit: 1 }, signal)).revisions.length > 0) return prefix
    } catch (error) {
      if (!isDenied(error) && !isWrongInput(error)) throw error
    }
  }
  return ''
}

/** Shows the revisions that changed a key under a prefix, or that have a text in a key, their author or their reason. */
export class HistoryPage implements Page {
  readonly title = 'History'
  private history?: History
  /** The last revision of each newer page. */
  private cursors: string[] = []
  private selected?: { revision: Revision; changes: () => Child }

  private prefix = ''
  /** Why the node has refused the filter. */
  private filterError: unknown

  constructor(private filter: string) {}

  async load(signal: AbortSignal, changed: boolean): Promise<void> {
    if (!changed) return
    this.prefix = await prefixOf(this.filter, signal)
    const selection = this.prefix ? { prefix: this.prefix } : { search: this.filter }
    const exclude = records.test(this.prefix) ? undefined : 'cluster/' // records are shown only if the filter names them
    try {
      this.history = await get<History>(['history'], { ...selection, exclude, limit: 25, before: this.cursors.at(-1) }, signal)
    } catch (error) {
      if (!isWrongInput(error)) throw error
      this.filterError = error
      return
    }
    const [newest] = this.history.revisions
    if (!this.selected && newest) void this.select(newest)
  }

  view(): Child {
    return [
      <Heading title="History" detail={`Who changed ${this.prefix || 'the configuration'}, when and why`}>
        <form class="row" onsubmit={onSubmit((field) => location.assign(href('history', field('prefix'))))}>
          <input
            type="search"
            name="prefix"
            aria-label="Route id, key, author or reason"
            placeholder="Key, author or reason"
            value={this.filter}
          />
          <button>Filter</button>
          {errorMessage(this.filterError)}
        </form>
      </Heading>,
      <div class="columns history">
        <Card title="Revisions">{this.history ? this.list(this.history) : this.filterError ? <Empty>Change the filter.</Empty> : <Loading />}</Card>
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
    const wanted = this.filter ? `“${this.filter}” in a key, its author or its reason` : 'changed a key'
    if (!last) return [<Empty>No revision {beginning && `after ${start} `}has {wanted}.</Empty>, beginning]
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
