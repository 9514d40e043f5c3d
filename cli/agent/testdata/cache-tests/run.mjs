// Runs http-cache-tests in one process: node run.mjs SUITE_DIRECTORY ORIGIN_PORT PROXY_URL
// It prints a JSON array with the kind of each test, and why it has failed.
import { createRequire } from 'node:module'
import net from 'node:net'
import os from 'node:os'

const [suite, port, proxy] = process.argv.slice(2)

// The suite's origin would listen on all addresses.
const listen = net.Server.prototype.listen
const listening = new Promise((resolve) => {
  net.Server.prototype.listen = function () {
    return listen.call(this, Number(port), '127.0.0.1', resolve)
  }
})
Object.assign(process.env, { npm_config_protocol: 'http', npm_config_port: port, npm_config_pidfile: os.devNull })
console.log = console.error
await import(`${suite}/server/server.mjs`)
await listening

const { runTests, getResults } = await import(`${suite}/client/runner.mjs`)
const { default: groups } = await import(`${suite}/tests/index.mjs`)
await runTests(groups, createRequire(`${suite}/`)('node-fetch'), false, proxy)

const results = getResults()
const tests = new Map(groups.flatMap((group) => group.tests).map((test) => [test.id, test]))
function failure(id) {
  const failed = tests.get(id).depends_on?.find(failure)
  return failed ? `depends on ${failed}` : results[id] === true ? '' : String(results[id])
}
const report = Object.keys(results).map((id) => ({ id, kind: tests.get(id).kind ?? 'required', failure: failure(id) }))
process.stdout.write(JSON.stringify(report), () => process.exit())
