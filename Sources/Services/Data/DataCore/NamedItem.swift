/// The encoding of a named queue item, which can be removed by name before it is consumed.
///
/// The name is a prefix of the item's content, so snapshots and backups preserve it without a format change.
package enum NamedItem {
    package static let nameBytesLimit = 255

    /// The first byte of a named item.
    ///
    /// No encoded value and no other actor message starts with it.
    private static let marker: UInt8 = 0xFE

    /// Returns the content of a named item.
    ///
    /// The name must not exceed ``nameBytesLimit``.
    package static func content(name: [UInt8], payload: [UInt8]) -> [UInt8] {
        [self.marker, UInt8(name.count)] + name + payload
    }

    /// Splits an item into its name and payload, or returns nil if it has no name.
    package static func parts(of content: [UInt8]) -> (name: [UInt8], payload: ArraySlice<UInt8>)? {
        guard content.first == self.marker, content.count >= 2, content.count >= 2 + Int(content[1]) else { return nil }
        let end = 2 + Int(content[1])
        return (Array(content[2..<end]), content[end...])
    }
}
