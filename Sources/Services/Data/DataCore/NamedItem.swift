/// The format of a queue item that has a name, by which it can be removed before it is taken.
///
/// The name is a prefix of the content, so snapshots and backups keep it without a format of their own.
package enum NamedItem {
    package static let nameBytesLimit = 255

    /// No encoded value and no other message of an actor begins with this byte.
    private static let marker: UInt8 = 0xFE

    /// Returns the content of an item; the name must not exceed ``nameBytesLimit``.
    package static func content(name: [UInt8], payload: [UInt8]) -> [UInt8] {
        [self.marker, UInt8(name.count)] + name + payload
    }

    /// Returns nil for an item without a name.
    package static func parts(of content: [UInt8]) -> (name: [UInt8], payload: ArraySlice<UInt8>)? {
        guard content.first == self.marker, content.count >= 2, content.count >= 2 + Int(content[1]) else { return nil }
        let end = 2 + Int(content[1])
        return (Array(content[2..<end]), content[end...])
    }
}
