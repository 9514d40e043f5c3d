// A client with a bound token. Its argument is the issuer. It requests the URL in each line of input, and prints the result.
import { createInterface } from 'node:readline'
import * as oauth from 'oauth4webapi'

const issuer = process.argv[process.argv.length - 1]
const server = { issuer, token_endpoint: `${issuer}/token` }
const client = { client_id: 'service' }
const options = { DPoP: oauth.DPoP(client, await oauth.generateKeyPair('ES256')), [oauth.allowInsecureRequests]: true }
const granted = await oauth.clientCredentialsGrantRequest(server, client, oauth.ClientSecretBasic('secret'), { scope: 'read' }, options)
const { access_token: token } = await oauth.processClientCredentialsResponse(server, client, granted)

for await (const url of createInterface({ input: process.stdin })) {
  try {
    const response = await oauth.protectedResourceRequest(token, 'GET', new URL(url), undefined, undefined, options)
    console.log(`${response.status} ${await response.text()}`)
  } catch (error) {
    console.log(oauth.isDPoPNonceError(error) ? 'nonce' : JSON.stringify([error.message, error.cause]))
  }
}
process.exit()
