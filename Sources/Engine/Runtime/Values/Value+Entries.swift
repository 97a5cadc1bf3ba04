/// Lookups in maps by the text of a key.
extension Value {
    /// The value of a map at a keyword or string; nil if there is none, or if this is not a map.
    @inline(__always)
    func entry(_ name: Bytes) -> Value? {
        for index in 0..<(self.has(.map) ? self.count : 0) {
            let key = self.pairs[2 * index]
            if key.isTextKey, Bytes.areEqual(key.text, name) { return self.pairs[2 * index + 1] }
        }
        return nil
    }

    func entry(_ name: StaticString) -> Value? {
        self.entry(unsafe Bytes(start: name.utf8Start, count: name.utf8CodeUnitCount))
    }
}
