import { ApiError, call } from '../api'
import { Time } from '../components/basics'
import { h, type Child, type Fields } from '../lib/dom'
import { activeMaintenances, askedNode, getLive, isTeam, live } from '../live'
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
    <div class="notice warn row spread" key={`${m.cluster} ${m.scope} ${m.from}`}>
      <p>
        <b>
          Maintenance of {subject(m.cluster)}
          {m.scope === 'node' && ` on ${askedNode()}`}
          {m.reason && `: ${m.reason}`}
        </b>
        <br />
        {m.by && `${m.from ? 'Planned' : 'Started'} by ${m.by}. `}
        {m.until ? ['It ends ', <Time at={m.until} />, '.'] : 'It has no end time.'}
        {m.allowReads && ' Reads are still served.'}
        {m.hold && ` ${m.allowReads ? 'Other requests' : 'Requests'} wait for up to ${m.hold}. Waiting on ${askedNode()}: ${m.waiting ?? 0}.`}
      </p>
      {mayMaintain(m.cluster) && writeButton('End maintenance', opens(() => end(m)), { 'data-focus': subject(m.cluster) })}
    </div>
  )
}

/** Returns a banner for each maintenance that only another node has. The statistics report these as alarms. */
export function otherNodesBanners(): Child {
  const others = live.stats?.nodes.filter((n) => (live.gatewayNode ? n.id !== live.gatewayNode : n.node !== live.status?.name)) ?? []
  return others.flatMap(({ node, findings = [] }) =>
    findings
      .filter((f) => f.code === 'local_maintenance')
      .map(({ subject: cluster = '' }) => (
        <p class="notice warn" key={`${cluster} ${node}`}>
          <b>
            Maintenance of {subject(cluster)} on node {node}
          </b>
          <br />
          Only that node refuses requests. To end it, run <code>agent maintenance off {cluster && `${cluster} `}--local --node {node}</code>.
        </p>
      )),
  )
}

export function plannedBanner(m: Maintenance): Child {
  return (
    <div class="notice row spread" key={`${m.cluster} planned`}>
      <p>
        <b>
          Planned maintenance of {subject(m.cluster)}
          {m.reason && `: ${m.reason}`}
        </b>
        <br />
        {m.by && `Planned by ${m.by}. `}
        {period(m)}
      </p>
      {mayMaintain(m.cluster) && writeButton('Cancel maintenance', () => cancel(m), { 'data-focus': `planned ${subject(m.cluster)}` })}
    </div>
  )
}

const bothZones = (time = ''): string => `${new Date(time).toLocaleString()} (${time})`
const period = (m: Maintenance): string => `It lasts from ${bothZones(m.from)} until ${bothZones(m.until)}.`

/** Cancels the planned window that the user has seen, and no other one that has replaced it. */
function cancel(seen: Maintenance): void {
  const options = { query: { planned: 1, message: 'planned maintenance canceled' }, headers: { 'If-Match': `"${seen.rev}"` } }
  openDialog({
    title: `Cancel the planned maintenance of ${subject(seen.cluster)}`,
    body: () => [<p>{seen.by || 'An unknown user'} has planned it. {period(seen)}</p>],
    action: { label: 'Cancel maintenance', run: () => write('DELETE', pathOf(seen.cluster), options, 'The maintenance is canceled.') },
  })
}

function begin(cluster: string): void {
  let checked = '' // the request that the notices are about
  let notices: Fault[] = []
  async function run(field: Fields): Promise<void> {
    const hold = field('hold')
    const holding = hold ? { hold, endStreams: true, maxHeld: Number(field('maxHeld')) || undefined } : {}
    const body = JSON.stringify({ enabled: true, reason: field('reason'), grace: field('grace') || undefined, ...holding })
    const start = field('at') ? { at: new Date(field('at')).toISOString() } : {}
    const query = { create: 1, for: field('for'), message: field('reason'), ...start }
    if (hold && checked !== body + JSON.stringify(query)) {
      const trial = await call<Receipt>('PUT', pathOf(cluster), { body, query: { ...query, dryRun: 1 } })
      notices = trial.notices
      checked = body + JSON.stringify(query)
      if (notices.length > 0) return
    }
    return write('PUT', pathOf(cluster), { body, query }, `The maintenance of ${subject(cluster)} ${field('at') ? 'is planned' : 'has started'}.`)
  }
  openDialog({
    title: `Start maintenance of ${subject(cluster)}`,
    body: () => [
      <p>All nodes will answer new requests to {subject(cluster)} with 503.</p>,
      <Field label="Reason, which clients see" name="reason">
        <input name="reason" maxlength="250" autocomplete="off" required />
      </Field>,
      <Field label="Begins at" name="at">
        <input name="at" type="datetime-local" />
        <small>To plan it for later, give your local time (--at). It then needs an end. If this is empty, it begins now.</small>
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
  `${m.by || 'An unknown user'} has ${m.from ? 'planned' : 'started'} the maintenance ${m.reason ? `with the reason “${m.reason}”` : 'without a reason'}.`

/** Ends the window that the user has seen, and no other one that has replaced it. */
async function end(seen: Maintenance): Promise<void> {
  const { cluster, scope } = seen
  const isLocal = scope === 'node'
  const query = isLocal ? { local: 1, node: live.gatewayNode } : { wait: 'all', message: 'end of maintenance', ...(seen.from ? { planned: 1 } : {}) }
  const { notices } = await call<Receipt>('DELETE', pathOf(cluster), { query: { ...query, dryRun: 1 } })
  async function run() {
    const { maintenance } = await getLive<{ maintenance: Maintenance[] }>(['maintenance'])
    const now = maintenance.find((m) => m.cluster === cluster && m.scope === scope && !m.from === !seen.from)
    if (!now) return finish('This maintenance has ended already.')
    if (now.rev !== seen.rev || now.since !== seen.since) throw new ApiError(`It has been replaced. ${describe(now)}`, 412)
    const headers: Record<string, string> = isLocal ? {} : { 'If-Match': `"${seen.rev}"` }
    const receipt = await call<Receipt>('DELETE', pathOf(cluster), { query, headers })
    finish(`The maintenance has ended ${isLocal ? `on ${askedNode()}` : onNodes(receipt)}.`, receipt)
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
