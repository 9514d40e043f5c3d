import { ApiError, call } from '../api'
import { Time } from '../components/basics'
import { h, type Child, type Fields } from '../lib/dom'
import { activeMaintenances, getLive, isTeam, live } from '../live'
import type { Fault, Maintenance, Receipt } from '../types'
import { finish, noticeList, onNodes, openDialog, opens, write, writeButton } from './dialog'
import { Field } from './form'

// In this file, the cluster "" means the whole gateway.
const subject = (cluster: string) => (cluster ? `cluster ${cluster}` : 'the whole gateway')
const pathOf = (cluster: string) => (cluster ? ['maintenance', cluster] : ['maintenance'])

export const underMaintenance = (cluster: string): boolean => activeMaintenances().some((m) => m.cluster === cluster)

const mayMaintain = (cluster: string): boolean => cluster !== '' || !isTeam()

export function maintenanceButton(cluster: string): Child {
  return mayMaintain(cluster) && !underMaintenance(cluster) && writeButton('Start maintenance', () => begin(cluster), { 'data-focus': subject(cluster) })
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
        {m.allowReads && ' Reads are still served.'}
        {m.hold && ` ${m.allowReads ? 'Other requests' : 'Requests'} wait for up to ${m.hold}. Waiting on this node: ${m.waiting ?? 0}.`}
      </p>
      {mayMaintain(m.cluster) && writeButton('End maintenance', opens(() => end(m)), { 'data-focus': subject(m.cluster) })}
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
      <Field label="Reason, which clients see" name="reason">
        <input name="reason" maxlength="250" autocomplete="off" required />
      </Field>,
      <Field label="Ends after" name="for">
        <input name="for" value="30m" />
        <small>For example 30m or 2h. If this is empty, you must end it yourself.</small>
      </Field>,
      <Field label="Grace period" name="grace">
        <input name="grace" placeholder="30s" autocomplete="off" />
        <small>How long requests in flight may continue (--grace).</small>
      </Field>,
      cluster !== '' && [
        <Field label="Hold requests for" name="hold">
          <input name="hold" autocomplete="off" />
          <small>
            For example 20s. Each request then waits that long for the end, before it gets 503. WebSockets and event
            streams end at once, and their reconnections wait too.
          </small>
        </Field>,
        <Field label="Hold at most" name="maxHeld">
          <input name="maxHeld" type="number" min="1" max="100000" placeholder="1000" />
          <small>The number of waiting requests on each node (--max-held).</small>
        </Field>,
      ],
      <div class="stack" aria-live="polite">
        {noticeList(notices)}
        {notices.length > 0 && <p>Nothing has started yet. Change the settings, or press the button again to start anyway.</p>}
      </div>,
    ],
    action: { label: 'Start maintenance', run },
  })
}

const describe = (m: Maintenance): string =>
  `${m.by || 'An unknown user'} has started the maintenance ${m.reason ? `with the reason “${m.reason}”` : 'without a reason'}.`

/** Ends the window that the user has seen, and no other one that has replaced it. */
async function end(seen: Maintenance): Promise<void> {
  const { cluster, scope } = seen
  const isLocal = scope === 'node'
  const query = isLocal ? { local: 1, node: live.gatewayNode } : { wait: 'all', message: 'end of maintenance' }
  const { notices } = await call<Receipt>('DELETE', pathOf(cluster), { query: { ...query, dryRun: 1 } })
  async function run() {
    const { maintenance } = await getLive<{ maintenance: Maintenance[] }>(['maintenance'])
    const now = maintenance.find((m) => m.cluster === cluster && m.scope === scope)
    if (!now) return finish('This maintenance has ended already.')
    if (now.rev !== seen.rev || now.since !== seen.since) throw new ApiError(`It has been replaced. ${describe(now)}`, 412)
    const headers: Record<string, string> = isLocal ? {} : { 'If-Match': `"${seen.rev}"` }
    const receipt = await call<Receipt>('DELETE', pathOf(cluster), { query, headers })
    finish(`The maintenance has ended ${isLocal ? 'on this node' : onNodes(receipt)}.`, receipt)
  }
  openDialog({
    title: `End maintenance of ${subject(cluster)}`,
    body: () => [
      <p>{describe(seen)}</p>,
      <p>It will no longer reject requests.{notices.length > 0 && ' But they can still fail:'}</p>,
      noticeList(notices),
    ],
    action: { label: 'End maintenance', run },
  })
}
