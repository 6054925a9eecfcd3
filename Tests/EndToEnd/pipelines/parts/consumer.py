"""What sinks and subscribers have in common."""


class Consumer:
    def __init__(self, pipeline, output):
        self.pipeline = pipeline
        self.name = output.name
        self.relation = output.relation
        self.label = f"{output.name} ({output.kind} of {output.relation.name})"
        #: The events since the last check that affected the relation, and that may force a new copy.
        self.disruptions = set()

    def start(self):
        """Starts to consume what is committed, without waiting."""

    def finish(self):
        """Waits for the work of `start`, and applies the remedy if the consumer cannot continue."""

    def kill(self):
        """Kills the consumer's process, if it has one."""

    def verify(self):
        """Compares the consumer's copy with the oracle. The relation itself is correct and does not change."""
        raise NotImplementedError

    def reports_failure(self):
        """Whether the consumer's user can see that its view has failed."""
        raise NotImplementedError
