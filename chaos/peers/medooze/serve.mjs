// Medooze with two doors: POST /whip/x takes the seller, POST /whep/x a viewer. Says `ready PORT PID` when it serves.
// ADDRESS names the address that its media comes from, if that isn't 127.0.0.1.
//
// One endpoint, so one UDP port and one media thread, as Medooze is meant to be run for one stream. The answer's `setup:active`
// and the order of calls are its own demonstration's.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import semantic from 'semantic-sdp'

// The addon loads only in the Node.js that ../install built it for.
const runtime = realpathSync(new URL('../medooze-node/bin/node', import.meta.url))
if (process.execPath !== runtime) process.execve(runtime, [runtime, import.meta.filename])
const { default: medooze } = await import('medooze-media-server')

const CODECS = { video: { codecs: ['vp8'], rtx: true, rtcpfbs: [{ id: 'nack' }, { id: 'nack', params: ['pli'] }] }, audio: { codecs: ['opus'] } }

// Its own certificate is RSA, which our DTLS doesn't take.
const folder = mkdtempSync(join(tmpdir(), 'medooze-'))
const [key, certificate] = [join(folder, 'key.pem'), join(folder, 'certificate.pem')]
const openssl = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=peer -keyout'
execFileSync('openssl', [...openssl.split(' '), key, '-out', certificate], { stdio: 'ignore' })
medooze.enableLog(false)
medooze.setCertificate(certificate, key)
const endpoint = medooze.createEndpoint(process.env.ADDRESS ?? '127.0.0.1')
// The cheapest one, which everybody here has.
endpoint.setDefaultSRTProtectionProfiles('SRTP_AEAD_AES_128_GCM')
rmSync(folder, { recursive: true })

let live
function answer(sells, sdp) {
  const offer = semantic.SDPInfo.parse(sdp)
  const transport = endpoint.createTransport(offer, undefined, { prefferDTLSSetupActive: true })
  transport.setRemoteProperties(offer)
  const answer = offer.answer({
    dtls: transport.getLocalDTLSInfo(),
    ice: transport.getLocalICEInfo(),
    candidates: endpoint.getLocalCandidates(),
    capabilities: CODECS,
  })
  transport.setLocalProperties(answer)
  if (sells) {
    const [stream] = offer.getStreams().values()
    live = transport.createIncomingStream(stream)
  } else {
    const out = transport.createOutgoingStream({ audio: true, video: true })
    out.attachTo(live)
    answer.addStream(out.getStreamInfo())
  }
  return answer.toString()
}

const server = createServer(async (request, response) => {
  if (request.method !== 'POST') return response.end()
  let sdp = ''
  for await (const part of request) sdp += part
  try {
    const ours = answer(request.url.startsWith('/whip/'), sdp)
    response.writeHead(201, { 'content-type': 'application/sdp' }).end(ours)
  } catch (error) {
    response.writeHead(400).end(String(error?.stack ?? error))
  }
})
server.listen(0, '127.0.0.1', () => console.log(`ready ${server.address().port} ${process.pid}`))
