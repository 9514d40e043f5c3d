// An OpenID provider that logs in any user. Its arguments are the issuer and its settings as JSON. It prints its port. It
// confirms each line of input: "lock USER", or "life SECONDS" for new tokens.
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'
import Provider from 'oidc-provider'

const [issuer, settings] = process.argv.slice(-2)
const locked = new Set()
let life = 3600

const provider = new Provider(issuer, {
  ...JSON.parse(settings),
  ttl: { AccessToken: () => life, IdToken: () => life, AuthorizationCode: 600 },
  findAccount: (_, id) => (locked.has(id) ? undefined : { accountId: id, claims: () => ({ sub: id, email: `${id}@example.com` }) }),
  // By default, the provider sends no back-channel logout to a private address, and waits only 2.5 s for the response.
  fetch: (url, { method, headers, body }) => fetch(url, { method, headers, body }),
})
for (const event of ['server_error', 'backchannel.error', 'grant.error', 'authorization.error']) {
  provider.on(event, (_, error) => console.error(event, error.message, error.error_detail ?? error.error_description ?? ''))
}

const server = createServer(provider.callback())
server.listen(0, '127.0.0.1', () => {
  console.log(server.address().port)
  console.info = console.error // the provider's notices must not look like answers
  createInterface({ input: process.stdin }).on('close', () => process.exit()).on('line', (line) => {
    const [command, value] = line.split(' ')
    if (command === 'lock') locked.add(value)
    else life = Number(value)
    console.log('done')
  })
})
