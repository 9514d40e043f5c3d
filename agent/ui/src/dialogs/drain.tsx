import { ApiError, call, get } from '../api'
import { Link } from '../components/basics'
import { h, type Child } from '../lib/dom'
import { count, valueText } from '../lib/format'
import type { Cluster, Destination, Entry, Fault, Handshake, Instance, Receipt, Remarks } from '../types'
import { finish, finishWith, noticeList, openDialog, opens, showResult, watchResult, writeButton } from './dialog'
import { review } from './edit'

/** Returns the button that drains an announced instance, or those that undo the drain and show its progress. */
export function drainInstanceButton(target: Instance): Child {
  const { route, instance, draining, lastUsable } = target
  if (draining && target.hostDrained) return <div class="prose">{hostAdvice(target)}</div>
  const path = ['instances', route, instance, 'drain']
  async function drain() {
    // The drain continues after the timeout.
    const handshake = await call<Handshake>('POST', path, { query: { timeout: '1s' } })
    if (isComplete(handshake)) finishDrain(target, handshake)
    else showProgress(target, handshake)
  }
  async function undrain() {
    const remarks = await call<Remarks>('DELETE', path)
    finish(remarks.notices ? `The drain of ${instance} is undone.` : `${instance} gets requests again.`, remarks)
  }
  const action = draining ? { label: 'Undrain', run: undrain } : { label: 'Drain', run: drain }
  const effect = draining
    ? 'The drain will end. The result says whether the instance gets requests again.'
    : 'The instance will get no new requests. Requests in flight can finish.'
  const title = `${action.label} ${instance}`
  const body = (): Child => [
    <p>{effect}</p>,
    lastUsable && (
      <p class="notice warn">This is the last usable instance of {route}, so its requests can fail. Drain it anyway?</p>
    ),
  ]
  return (
    <div class="row">
      {writeButton(action.label, () => openDialog({ title, body, action }), { 'aria-label': title })}
      {draining && (
        <button aria-label={`Progress of ${instance}`} onclick={() => showProgress(target)}>
          Progress
        </button>
      )}
    </div>
  )
}

const isComplete = (handshake: Handshake): boolean => handshake.confirmed === handshake.of

const hostAdvice = ({ owner }: Instance): Child => [`Its host ${owner} is drained. To end that, run `, <code>agent undrain --node {owner}</code>, '.']

const undoneWarning = ({ instance }: Instance): Child => <p class="warn">Somebody has undone the drain of {instance}, so don’t stop it.</p>

/** Asks the instance's own node, because only that knows the progress of a drain. */
async function readAgain({ route, instance, ownerId }: Instance, signal: AbortSignal): Promise<Instance | undefined> {
  const { instances } = await get<{ instances: Instance[] }>(['instances'], { route, node: ownerId }, signal)
  return instances.find((i) => i.instance === instance)
}

function finishDrain(target: Instance, handshake: Handshake): void {
  const { instance } = target
  const advice = handshake.unreachable ? 'A node that is cut off may still send it requests.' : 'It is safe to stop it.'
  finish(`${instance} is drained on ${handshake.confirmed} of ${count(handshake.of, 'node')}. ${advice}`, handshake)
  watchResult(async (signal) => {
    const now = await readAgain(target, signal)
    // A new process with the same id is not the one that was drained.
    if (!now || now.since !== target.since) showResult(undefined)
    else if (!now.draining) showResult(undoneWarning(now))
  })
}

/** Shows what a drain waits for, until it ends. It only reads, because another POST would repeat a drain that was undone. */
function showProgress(target: Instance, first?: Handshake): void {
  const { instance } = target
  const notices = first?.notices
  let progress = first
  async function poll(signal: AbortSignal): Promise<void> {
    const now = await readAgain(target, signal)
    progress = now?.drain
    if (!now) finish(`${instance} is no longer announced.`)
    else if (!now.draining) finishWith(undoneWarning(now))
    else if (now.hostDrained && !progress) finishWith(<p>{hostAdvice(now)}</p>)
    else if (progress && isComplete(progress)) finishDrain(target, { ...progress, notices })
  }
  const body = (): Child => [
    <div class="stack" aria-live="polite">
      <p>Don’t stop {instance} yet. {progress ? 'The drain waits for these nodes:' : 'Its node has not reported the progress.'}</p>
      <ul>{progress?.stragglers?.map((s) => <li>{`${s.node}: ${s.why}`}</li>)}</ul>
    </div>,
    noticeList(notices ?? []),
    <p class="muted">The drain continues if you close this. The button Progress opens it again.</p>,
  ]
  openDialog({ title: `Draining ${instance}`, body, poll })
}

interface StoredCluster {
  destinations?: Record<string, { address: string; status?: string }>
}

/** Returns the button that changes the status of a destination. There is none if the cluster's key doesn't list it. */
export function drainDestinationButton(entry: Entry, { address }: Destination): Child {
  const cluster = entry.value as StoredCluster
  const matches = Object.entries(cluster.destinations ?? {}).filter(([, d]) => d.address === address)
  const draining = matches.every(([, d]) => d.status === 'draining')
  function change() {
    const destinations = { ...cluster.destinations }
    for (const [name, d] of matches) destinations[name] = { ...d, status: draining ? undefined : 'draining' }
    return review(entry.key, entry, valueText({ value: { ...cluster, destinations } }))
  }
  const label = draining ? 'Undrain' : 'Drain'
  return matches.length > 0 && writeButton(label, opens(change), { 'aria-label': `${label} ${address}` })
}

/** Says why a backend that a route lists has no button. cluster has the id of the route, and perhaps a purpose after a colon. */
export const backendHint = (cluster: string): Child => (
  <div class="prose">
    Only the destinations of a cluster can drain. To take this backend out, remove it from the route{' '}
    <Link section="routes" id={cluster.split(':')[0] ?? ''} />.
  </div>
)

/** Returns the button that shows how to change the status of a destination that a file's cluster lists. */
export function drainCommandButton({ id, discover }: Cluster, { name, address, status }: Destination): Child {
  if (!name || discover) return undefined
  const label = status === 'draining' ? 'Undrain' : 'Drain'
  const wanted = status === 'draining' ? 'healthy' : 'draining'
  const change = JSON.stringify({ destinations: { [name]: { status: wanted } } })
  const title = `${label} ${address}`
  const body = (notices: Fault[]): Child => [
    noticeList(notices),
    <p>
      A file defines this cluster. Set <code>status: {wanted}</code> for {name} there, and run <code>agent reload</code>.
      Unless the cluster uses variables, you can also override it on all nodes:
    </p>,
    <code>{`agent config set gateway/clusters/${id} --merge '${change}'`}</code>,
  ]
  async function open(): Promise<void> {
    const notices = wanted === 'draining' ? await noticesOfOverride(id, change) : []
    openDialog({ title, body: () => body(notices) })
  }
  return (
    <button aria-label={title} onclick={opens(open)}>
      {label}
    </button>
  )
}

/** Tries a change of a file's cluster. The node refuses even that if the cluster uses variables. */
async function noticesOfOverride(id: string, change: string): Promise<Fault[]> {
  try {
    return (await call<Receipt>('PATCH', ['kv', 'gateway', 'clusters', id], { body: change, query: { dryRun: 1 } })).notices
  } catch (error) {
    if (!(error instanceof ApiError)) throw error
    return [{ problem: `Check that another destination works, because the node could not try this change: ${error.message}` }]
  }
}
