// This file shows the clients that are blocked.
import { get } from '../api'
import { h, type Child } from '../lib/dom'
import { count } from '../lib/format'
import { Card, Time } from './basics'
import { Table } from './table'

interface Block {
  client: string
  reason?: string
  at: string
  until: string
  by: string
}

interface BlockList {
  blocks: Block[]
  total: number
}

const maxShown = 10
const refreshMs = 5000

export class Blocks {
  private list?: BlockList
  private loadedAt = 0
  private table = new Table<Block>({
    columns: [
      { title: 'Client', cell: (b) => <code>{b.client}</code> },
      { title: 'Reason', cell: (b) => b.reason, optional: true },
      { title: 'Added', cell: (b) => [<Time at={b.at} />, <small>{b.by}</small>] },
      { title: 'Ends', cell: (b) => <Time at={b.until} /> },
    ],
    key: (b) => b.client,
    empty: 'No client is blocked.',
  })

  /** The end of a block is no revision, so the list needs polling while there are blocks. */
  async load(signal: AbortSignal, changed: boolean): Promise<void> {
    const due = this.list?.total !== 0 && Date.now() - this.loadedAt > refreshMs
    if (!changed && !due) return
    this.list = await get<BlockList>(['blocks'], { limit: maxShown }, signal)
    this.loadedAt = Date.now()
  }

  view(): Child {
    if (!this.list?.total) return undefined
    const more = this.list.total - this.list.blocks.length
    return (
      <Card title="Blocked clients">
        {this.table.view(this.list.blocks)}
        <small class="padded divided">
          {more > 0 && [<code>agent block list</code>, ` also shows ${count(more, 'earlier block')}. `]}
          <code>agent block remove CLIENT</code> ends a block early.
        </small>
      </Card>
    )
  }
}
