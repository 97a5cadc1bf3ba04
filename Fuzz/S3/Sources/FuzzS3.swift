import HTTPCore
import ObjectStorage
import RemoteStorage

/// Parses the input as a listing, a profile, a time, a range, a URL, a list of proxies and the token of an upload.
///
/// No input may cause a trap, and a listing never leaves its prefix.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzS3(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let bytes = unsafe Array(UnsafeBufferPointer(start: start, count: count))
    let text = String(decoding: bytes, as: UTF8.self)
    for object in XMLElement(parsing: bytes).flatMap({ ObjectPage($0, prefix: "a") })?.objects ?? [] {
        precondition(object.key.utf8.starts(with: "a".utf8) && object.byteCount >= 0, "a listed object is valid")
    }
    _ = (Profiles(configuration: text, credentials: ""), ISOTime.milliseconds(text), ContentRange(text))
    if let url = ObjectURL(text) { precondition(ObjectURL(url.text) == url, "a URL parses as it is printed") }
    if let upload = ObjectUpload(token: text) {
        precondition(ObjectUpload(token: upload.token) == upload, "a token is stable")
    }
    _ = try? ProxyRules { _ in text }.proxy(for: OutboundURL("http://example.com").origin)
    return 0
}
