import Glibc

/// Searches that use the C library for speed, because the rules read every line of the repository in unoptimised code.
extension String {
    func has(_ text: String) -> Bool { unsafe strstr(self, text) != nil }

    func hasAny(of characters: String) -> Bool { unsafe strpbrk(self, characters) != nil }

    /// The lines, including an empty one after the last newline.
    var lines: [String] {
        unsafe self.withCString { text in
            var (lines, start) = unsafe ([String](), text)
            while true {
                let count = unsafe Int(strcspn(start, "\n"))
                unsafe lines.append(String(decoding: UnsafeRawBufferPointer(start: start, count: count), as: UTF8.self))
                guard unsafe start[count] != 0 else { return lines }
                unsafe start += count + 1
            }
        }
    }
}
