import ConnectorKit

@testable import FilesConnector

/// Parses the input as the bookmark that a checkpoint stores for a followed file.
///
/// No input may cause a trap, and the position and fingerprint of a bookmark must round-trip.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzBookmarks(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let name = unsafe String(decoding: UnsafeBufferPointer(start: bytes, count: count), as: UTF8.self)
    if let bookmark = ObjectBookmark(name: name) { precondition(bookmark.byteCount >= 0, "a size is never negative") }
    let lines = name.split(separator: "\n", maxSplits: 1).map { String($0) }
    if lines.count == 2 { _ = KeyPattern(lines[0], isRecursive: nil).match(lines[1]) }
    for position: Int64 in [0, 42] {
        guard let bookmark = FileBookmark(StreamSplit(name: name, position: position)) else { continue }
        let again = FileBookmark(StreamSplit(name: bookmark.name, position: position))
        precondition(again?.cursor == bookmark.cursor, "the position survives a checkpoint")
        precondition(again?.record.head == bookmark.record.head, "the fingerprint survives a checkpoint")
    }
    return 0
}
