// An OpenID provider that signs access tokens as JWTs. Its argument is the issuer. It prints its port and then the id of
// its key. Each line of input, keep or drop, makes it sign with a new key, and says whether it still publishes the old ones.
import { createPrivateKey, generateKeyPairSync } from 'node:crypto'
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'
import Provider from 'oidc-provider'

const issuer = process.argv[process.argv.length - 1]
let keys = []
let answer

function rotate(keep) {
  const id = `key-${Date.now()}-${Math.random().toString(36).slice(2)}`
  // Node.js 20 can deadlock if it collects garbage while it exports a generated key. An imported key has its own lock.
  const pair = generateKeyPairSync('rsa', { modulusLength: 2048, privateKeyEncoding: { type: 'pkcs8', format: 'pem' } })
  const privateKey = createPrivateKey(pair.privateKey)
  keys = [{ ...privateKey.export({ format: 'jwk' }), kid: id, use: 'sig', alg: 'RS256' }, ...(keep ? keys : [])]
  const provider = new Provider(issuer, {
    jwks: { keys },
    clients: [
      { client_id: 'service', client_secret: 'secret', grant_types: ['client_credentials'], redirect_uris: [], response_types: [] },
      // For a native client, the port of a loopback address doesn't matter (RFC 8252 §7.3).
      {
        client_id: 'gateway', client_secret: 'secret', application_type: 'native', grant_types: ['authorization_code', 'refresh_token'],
        redirect_uris: ['http://127.0.0.1/.login/main/callback'], post_logout_redirect_uris: ['http://127.0.0.1/'],
      },
    ],
    scopes: ['openid', 'offline_access', 'read'],
    features: {
      devInteractions: { enabled: true },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        enabled: true,
        defaultResource: () => 'https://api.example.com',
        getResourceServerInfo: () => ({ scope: 'read', audience: 'https://api.example.com', accessTokenTTL: 7200, accessTokenFormat: 'jwt' }),
      },
    },
  })
  answer = provider.callback()
  console.log(id)
}

const server = createServer((request, response) => answer(request, response))
server.listen(0, '127.0.0.1', () => {
  console.log(server.address().port)
  rotate(false)
  createInterface({ input: process.stdin }).on('line', (line) => rotate(line === 'keep')).on('close', () => process.exit())
})
