/// The policy that decides when a node applies a changed token file.
///
/// A change is applied after two consecutive reads with the same result. A single read may see a file that is being
/// written, and a line that ends before its `role=` would grant everything.
package struct TokenReload: Sendable {
    package enum Reading: Hashable, Sendable {
        case contents([UInt8])
        case failure(String)
    }

    private var applied: Reading
    private var previous: Reading

    package init(contents: [UInt8]) { (self.applied, self.previous) = (.contents(contents), .contents(contents)) }

    /// Returns the reading if the node must apply it now.
    package mutating func step(_ reading: Reading) -> Reading? {
        defer { self.previous = reading }
        guard reading == self.previous, reading != self.applied else { return nil }
        self.applied = reading
        return reading
    }
}
