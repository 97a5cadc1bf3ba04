import CoreTypes
import Credentials

/// Passes the fuzzer's input to one of the parsers of untrusted credentials.
///
/// The first byte selects the parser. Nothing may trap, accepted input must round-trip, and no forged credential may be
/// accepted.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzCredentials(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes, count > 0 else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes + 1, count: count - 1))
    let text = String(decoding: input, as: UTF8.self)
    switch unsafe bytes[0] % 6 {
    case 0: readCertificate(input)
    case 1: readRequest(input)
    case 2:
        guard let token = try? JoinToken(text) else { return 0 }
        precondition(token.text == text, "a token must have exactly one string form")
    case 3:
        guard let tokens = JoinTokens(text: text) else { return 0 }
        precondition(JoinTokens(text: tokens.text) == tokens, "tokens must round-trip")
    case 4: _ = PrivateKey(encoded: input)
    default: precondition(TokenList(input).count <= input.count / 16, "a token has 16 bytes")
    }
    return 0
}

private let time: Int64 = 1_798_761_600_000

private let authority: Authority = {
    guard let authority = try? Authority.make(at: time) else {
        preconditionFailure("cannot create a certificate authority")
    }
    return authority
}()

private func readCertificate(_ input: [UInt8]) {
    if let other = try? AuthorityCertificate(bytes: input) {
        precondition(other.fingerprint != authority.certificate.fingerprint, "a forged authority was accepted")
    }
    let node = try? authority.certificate.verify(input, at: time)
    precondition(node == nil, "a forged signature was accepted")
}

private func readRequest(_ input: [UInt8]) {
    guard let request = CertificateRequest(bytes: input) else { return }
    precondition(request.bytes == input, "a request must have exactly one encoding")
    let certificate = try? authority.certify(request, as: ReplicaID(node: 1), at: time)
    precondition(certificate == nil, "a forged signature was accepted")
}
