// This file starts agents that other nodes reach through a relay, so that a test can cut their TCP connections.
import { createSocket, type Socket as PacketSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { Agent, atEnd, eventually } from './nodes.js'

const connections = new Set<Socket>()
let isCut = false

/** While the connections are cut, nodes still gossip over UDP, and so count as alive. */
export function cutConnections(cut: boolean): void {
  isCut = cut
  if (cut) connections.forEach((socket) => socket.destroy())
}
atEnd(() => cutConnections(true))

/** Listens for TCP and UDP on one port, and returns that. target returns the port to forward to. */
async function startRelay(target: () => number): Promise<number> {
  const streams = createServer((near: Socket) => {
    if (isCut || !target()) return void near.destroy()
    const far = connect(target(), '127.0.0.1')
    for (const socket of [near, far]) {
      connections.add(socket.setNoDelay())
      socket.on('error', () => {}).on('close', () => [near, far].forEach((each) => each.destroy()))
    }
    near.pipe(far).pipe(near)
  })
  await once(streams.listen(0, '127.0.0.1'), 'listening')
  atEnd(() => streams.close())
  const { port } = streams.address() as AddressInfo
  const packets = createSocket('udp4').unref()
  const bySender = new Map<number, PacketSocket>()
  packets.on('message', (data, { port: sender }) => {
    const out = bySender.get(sender) ?? createSocket('udp4', (answer) => packets.send(answer, sender, '127.0.0.1')).unref()
    bySender.set(sender, out)
    if (target()) out.send(data, target(), '127.0.0.1')
  })
  await once(packets.bind(port, '127.0.0.1'), 'listening')
  return port
}

export async function startRelayed(name: string, ...flags: string[]): Promise<Agent> {
  let target = 0
  const port = await eventually(() => startRelay(() => target)) // the port may be in use for UDP
  const agent = new Agent(name, ['--http', '127.0.0.1:0', '--admin', '127.0.0.1:0', '--advertise', `127.0.0.1:${port}`, ...flags])
  const { listeners } = await eventually(() => agent.call<{ listeners: { gossip: string } }>('GET', '/v1/status'))
  target = Number(listeners.gossip.split(':').at(-1))
  return agent.ready()
}
