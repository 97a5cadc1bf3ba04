import ConnectorKit

@testable import FilesConnector

/// Parses the input as the name of a followed file's split in a checkpoint.
///
/// Nothing may trap, and a bookmark that is written again parses to the same position and fingerprint.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzBookmarks(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let name = unsafe String(decoding: UnsafeBufferPointer(start: bytes, count: count), as: UTF8.self)
    for position: Int64 in [0, 42] {
        guard let bookmark = FileBookmark(StreamSplit(name: name, position: position)) else { continue }
        let again = FileBookmark(StreamSplit(name: bookmark.name, position: position))
        precondition(again?.cursor == bookmark.cursor, "the position survives a checkpoint")
        precondition(again?.record.head == bookmark.record.head, "the fingerprint survives a checkpoint")
    }
    return 0
}
