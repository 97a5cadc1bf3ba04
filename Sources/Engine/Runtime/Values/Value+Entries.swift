/// Map lookups by key name.
extension Value {
    /// Returns the map's value for a keyword or string key, or nil if the key is missing or this value is not a map.
    @inline(__always)
    func entry(_ name: Bytes) -> Value? {
        for index in 0..<(self.has(.map) ? self.count : 0) {
            let key = self.pairs[2 * index]
            if key.isTextKey, key.text.matches(name) { return self.pairs[2 * index + 1] }
        }
        return nil
    }

    func entry(_ name: StaticString) -> Value? {
        self.entry(unsafe Bytes(start: name.utf8Start, count: name.utf8CodeUnitCount))
    }
}
