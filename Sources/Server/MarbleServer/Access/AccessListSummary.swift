/// What a node reports about its loaded access list, so that an administrator can compare it with those of other nodes.
package struct AccessListSummary: Sendable, Hashable {
    package let digest: String
    package let entryCount: Int

    package init(digest: String, entryCount: Int) {
        (self.digest, self.entryCount) = (digest, entryCount)
    }
}
