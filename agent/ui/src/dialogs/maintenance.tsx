import { call } from '../api'
import { Time } from '../components/basics'
import { h, type Child, type Fields } from '../lib/dom'
import { activeMaintenances, isTeam, live } from '../live'
import type { Fault, Maintenance, Receipt } from '../types'
import { finish, noticeList, openDialog, write } from './dialog'

// In this file, the cluster "" means the whole gateway.
const subject = (cluster: string) => (cluster ? `cluster ${cluster}` : 'the whole gateway')
const pathOf = (cluster: string) => (cluster ? ['maintenance', cluster] : ['maintenance'])

export const underMaintenance = (cluster: string): boolean => activeMaintenances().some((m) => m.cluster === cluster)

const mayMaintain = (cluster: string): boolean => cluster !== '' || !isTeam()

export function maintenanceButton(cluster: string): Child {
  return mayMaintain(cluster) && !underMaintenance(cluster) && <button data-focus={subject(cluster)} onclick={() => begin(cluster)}>Start maintenance</button>
}

export function maintenanceBanner(m: Maintenance): Child {
  return (
    <div class="notice warn row spread" key={`${m.cluster} ${m.scope}`}>
      <p>
        <b>
          Maintenance of {subject(m.cluster)}
          {m.scope === 'node' && ' on this node'}
          {m.reason && `: ${m.reason}`}
        </b>
        <br />
        {m.by && `Started by ${m.by}. `}
        {m.until ? ['It ends ', <Time at={m.until} />, '.'] : 'It has no end time.'}
        {m.hold && ` Requests wait for up to ${m.hold}. Waiting on this node: ${m.waiting ?? 0}.`}
      </p>
      {mayMaintain(m.cluster) && <button data-focus={subject(m.cluster)} onclick={() => end(m)}>End maintenance</button>}
    </div>
  )
}

function begin(cluster: string): void {
  let checked = '' // the request that the notices are about
  let notices: Fault[] = []
  async function run(field: Fields): Promise<void> {
    const hold = field('hold')
    const holding = hold ? { hold, endStreams: true, maxHeld: Number(field('maxHeld')) || undefined } : {}
    const body = JSON.stringify({ enabled: true, reason: field('reason'), grace: field('grace') || undefined, ...holding })
    const query = { create: 1, for: field('for'), message: field('reason') }
    if (hold && checked !== body + query.for) {
      const trial = await call<Receipt>('PUT', pathOf(cluster), { body, query: { ...query, dryRun: 1 } })
      notices = trial.notices
      checked = body + query.for
      if (notices.length > 0) return
    }
    return write('PUT', pathOf(cluster), { body, query })
  }
  openDialog({
    title: `Start maintenance of ${subject(cluster)}`,
    body: () => [
      <p>All nodes will answer new requests to {subject(cluster)} with 503.</p>,
      <label>
        Reason, which clients see <input name="reason" maxlength="250" autocomplete="off" required />
      </label>,
      <label>
        Ends after <input name="for" value="30m" />
        <small>For example 30m or 2h. If this is empty, you must end it yourself.</small>
      </label>,
      <label>
        Grace period <input name="grace" placeholder="30s" autocomplete="off" />
        <small>How long requests in flight may continue (--grace).</small>
      </label>,
      cluster !== '' && [
        <label>
          Hold requests for <input name="hold" autocomplete="off" />
          <small>
            For example 20s. Each request then waits that long for the end, before it gets 503. WebSockets and event
            streams end at once, and their reconnections wait too.
          </small>
        </label>,
        <label>
          Hold at most <input name="maxHeld" type="number" min="1" max="100000" placeholder="1000" />
          <small>The number of waiting requests on each node (--max-held).</small>
        </label>,
      ],
      <div class="stack" aria-live="polite">
        {noticeList(notices)}
        {notices.length > 0 && <p>Nothing has started yet. Change the settings, or press the button again to start anyway.</p>}
      </div>,
    ],
    action: { label: 'Start maintenance', run },
  })
}

function end({ cluster, scope }: Maintenance): void {
  async function run() {
    if (scope === 'all') return write('DELETE', pathOf(cluster), { query: { message: 'end of maintenance' } })
    await call('DELETE', pathOf(cluster), { query: { local: 1, node: live.gatewayNode } })
    finish('The maintenance has ended.')
  }
  openDialog({
    title: `End maintenance of ${subject(cluster)}`,
    body: () => <p>Requests to {subject(cluster)} will be served again.</p>,
    action: { label: 'End maintenance', run },
  })
}
