import { call } from '../api'
import { h, type Child } from '../lib/dom'
import { count, valueText } from '../lib/format'
import type { Cluster, Destination, Entry, Handshake, Instance } from '../types'
import { finish, openDialog, opens } from './dialog'
import { review } from './edit'

/** Returns the button that drains an announced instance, or undoes that. */
export function drainInstanceButton({ route, instance, draining, lastUsable }: Instance): Child {
  const path = ['instances', route, instance, 'drain']
  async function drain() {
    const { confirmed, of, stragglers, notices } = await call<Handshake>('POST', path)
    finish(
      `${instance} is drained on ${confirmed} of ${count(of, 'node')}.`,
      stragglers?.map((s) => s.node),
      notices,
    )
  }
  async function undrain() {
    await call('DELETE', path)
    finish(`${instance} gets requests again.`)
  }
  const action = draining ? { label: 'Undrain', run: undrain } : { label: 'Drain', run: drain }
  const effect = draining
    ? 'The instance will get requests again.'
    : 'The instance will get no new requests. Requests in flight can finish.'
  const title = `${action.label} ${instance}`
  const body = (): Child => [
    <p>{effect}</p>,
    lastUsable && (
      <p class="notice warn">This is the last usable instance of {route}, so its requests can fail. Drain it anyway?</p>
    ),
  ]
  return (
    <button aria-label={title} onclick={() => openDialog({ title, body, action })}>
      {action.label}
    </button>
  )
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
  return (
    matches.length > 0 && (
      <button aria-label={`${label} ${address}`} onclick={opens(change)}>
        {label}
      </button>
    )
  )
}

/** Returns the button that shows how to change the status of a destination that a file's cluster lists. */
export function drainCommandButton({ id, discover }: Cluster, { name, address, status }: Destination): Child {
  if (!name || discover) return undefined
  const label = status === 'draining' ? 'Undrain' : 'Drain'
  const wanted = status === 'draining' ? 'healthy' : 'draining'
  const change = JSON.stringify({ destinations: { [name]: { status: wanted } } })
  const title = `${label} ${address}`
  const body = (): Child => [
    <p>
      A file defines this cluster. Set <code>status: {wanted}</code> for {name} there, and run <code>agent reload</code>.
      Unless the cluster uses variables, you can also override it on all nodes:
    </p>,
    <code>{`agent config set gateway/clusters/${id} --merge '${change}'`}</code>,
  ]
  return (
    <button aria-label={title} onclick={() => openDialog({ title, body })}>
      {label}
    </button>
  )
}
