import { call, get } from '../api'
import { Badge, Card, Heading, href } from '../components/basics'
import { Table, type Column } from '../components/table'
import { finish, onNodes, openDialog, write, writeButton } from '../dialogs/dialog'
import { h, onSubmit, type Child } from '../lib/dom'
import { count, percent } from '../lib/format'
import { live, type Page } from '../live'
import type { Receipt } from '../types'

/** A row of /v1/usage. */
interface Usage {
  name: string
  state: string
  policy?: string
  limit?: number
  period?: string
  current: number
  previousPeriod?: string
  previous: number
}

interface UsageList {
  usage: Usage[]
  total: number
}

/** The page loads only so many rows. The search finds the others. */
const limit = 500
/** A node with many consumers needs a while to sort them, so the page asks less often than the others. */
const reloadMs = 10_000

const share = (u: Usage): number => (u.limit ? u.current / u.limit : 0)
const none = (): Child => <span class="muted">–</span>
const requests = (n: number, period?: string): Child => (period ? [n.toLocaleString('en'), <small>{period}</small>] : none())

function used(u: Usage): Child {
  if (!u.limit) return none()
  const tone = share(u) >= 1 ? 'bad' : share(u) >= 0.8 && 'warn'
  return [<span class={tone}>{percent(Math.floor((u.current * 100) / u.limit) / 100)}</span>, <small>of {u.limit.toLocaleString('en')}</small>]
}

function action(label: string, name: string, effect: string, run: () => Promise<void>): Child {
  const title = `${label} ${name}`
  return writeButton(label, () => openDialog({ title, body: () => <p>{effect}</p>, action: { label, run } }), { 'aria-label': title })
}

function actions({ name, state, current }: Usage): Child {
  if (state === 'deleted' || state === 'invalid') return undefined
  const query = { node: live.gatewayNode }
  async function reset(): Promise<void> {
    const receipt = await call<Receipt>('POST', ['consumers', name, 'reset'], { query, body: '{}' })
    finish(`The quotas of ${name} are reset ${onNodes(receipt)}.`, receipt)
  }
  const revoke = (): Promise<void> => write('POST', ['consumers', name, 'revoke'], { query, body: '{}' })
  return (
    <div class="row">
      {current > 0 && action('Reset', name, 'The consumer gets its whole quotas again for the current period.', reset)}
      {state !== 'revoked' &&
        action('Revoke', name, 'Its API keys and its password are removed. Its plan and its usage stay.', revoke)}
    </div>
  )
}

const columns: Column<Usage>[] = [
  { title: 'Consumer', cell: (u) => <b>{u.name}</b> },
  { title: 'State', cell: (u) => <Badge tone={u.state === 'active' ? 'good' : 'warn'}>{u.state}</Badge> },
  { title: 'Quota', cell: (u) => u.policy ?? none() },
  { title: 'Requests', value: (u) => u.current, cell: (u) => requests(u.current, u.period) },
  { title: 'Used', value: share, cell: used },
  { title: 'Previous', value: (u) => u.previous, cell: (u) => requests(u.previous, u.previousPeriod) },
  { title: 'Actions', optional: true, cell: actions },
]

/** Lists the consumers whose names contain search, those closest to their quota first. */
export function consumersPage(search: string): Page {
  const empty = search ? 'No consumer matches.' : 'There are no consumers yet. Add one with agent consumers key NAME --route ID.'
  const table = new Table<Usage>({ columns, key: (u) => `${u.name} ${u.policy} ${u.period}`, empty })
  let list: UsageList | undefined
  let loadedAt = 0
  return {
    title: 'Consumers',
    async load(signal: AbortSignal, changed: boolean): Promise<void> {
      if (!changed && Date.now() - loadedAt < reloadMs) return
      list = await get<UsageList>(['usage'], { search, limit, order: 'used', node: live.gatewayNode }, signal)
      loadedAt = Date.now()
    },
    view: (): Child => [
      <Heading title="Consumers" detail="The requests that quotas have counted on all nodes">
        <form class="row" onsubmit={onSubmit((field) => location.assign(href('consumers', field('search'))))}>
          <input type="search" name="search" aria-label="Name" placeholder="Name" value={search} />
          <button>Search</button>
        </form>
      </Heading>,
      <Card title="Usage">
        {table.view(list?.usage)}
        {list && list.total > limit && (
          <p class="padded muted">
            These are the {limit} of {count(list.total, 'row')} that are closest to their quota. Search for the others.
          </p>
        )}
      </Card>,
    ],
  }
}
