/// The policy that decides when a node applies a changed token file.
///
/// A change is applied after two consecutive reads with the same result. A single read may see a partly written file,
/// and a line that is truncated before its `role=` would grant full access.
package struct TokenReload: Sendable {
    package enum Reading: Hashable, Sendable {
        case contents([UInt8])
        case failure(String)
    }

    private var applied: Reading
    private var previous: Reading

    package init(contents: [UInt8]) { (self.applied, self.previous) = (.contents(contents), .contents(contents)) }

    /// Records a read of the token file.
    ///
    /// Returns the result of the read if the node must apply it now, and nil otherwise.
    package mutating func step(_ reading: Reading) -> Reading? {
        defer { self.previous = reading }
        guard reading == self.previous, reading != self.applied else { return nil }
        self.applied = reading
        return reading
    }
}
