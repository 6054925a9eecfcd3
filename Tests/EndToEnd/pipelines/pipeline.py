"""Connects the running parts of a pipeline with its model."""

from functools import cached_property

from rig.sink import Sink

from .model.design import Output
from .model.oracle import Oracle
from .parts.declarations import Declaration
from .parts.deployment import Deployment
from .parts.expiry import Expiry
from .parts.inputs import INPUTS
from .parts.outputs import OUTPUTS
from .parts.services import Services
from .parts.session import Session
from .parts.sinks import FinalKafkaSink
from .parts.sources import PostgresSource
from .parts.writer import Writer


class Pipeline:
    """Starts the cluster and creates the tables. The `ExitStack` in `cleanup` stops all processes."""

    def __init__(self, design, record, directory, size, server, cleanup):
        self.design = design
        self.record = record
        self.paused_view = None
        #: By declared source or sink, its latest options.
        self.declared_options = {}
        self._cleanup = cleanup
        self.oracle = Oracle(design.start)
        self.services = Services(server, cleanup)
        self.deployment = Deployment(directory, size, design.start)
        cleanup.callback(self.deployment.stop)
        self.deployment.start()
        self.sql = Session(self.deployment, record)
        cleanup.callback(self.sql.close)
        self.writer = Writer(self)
        self.expiry = Expiry(self)
        for table in design.tables:
            self.sql.query(table.definition())
        self.inputs = {table: INPUTS[table.input](self, table) for table in design.tables}
        self.sources = list(dict.fromkeys(each.source for each in self.inputs.values() if each.source))
        self.consumers = [OUTPUTS[each.kind](self, each) for each in design.outputs]
        for view in (each for each in design.window_views if each.is_final):
            self.consumers.append(FinalKafkaSink(self, Output("results", "appending Kafka sink", view)))

    @property
    def now(self):
        return self.oracle.now

    @cached_property
    def postgres_source(self):
        return PostgresSource(self, self.services.upstream)

    def launch(self, kind, name, *arguments):
        """Starts an `Ingest` or `Sink` on the pipeline's clock, or the equivalent declared connector."""
        if self.deployment.declares:
            # The connectors must end before their databases are dropped.
            self._cleanup.callback(self.deployment.stop)
            return Declaration(self, "sink" if kind is Sink else "source", name, *arguments)
        return self._cleanup.enter_context(kind(self.deployment, name, *arguments, environment=self.deployment.environment))

    def consumers_of(self, relation):
        """The consumers of the relation, and of the views that depend on it."""
        return [each for each in self.consumers if each.relation in self.design.readers(relation)]

    def disrupt(self, relation, disruption):
        for consumer in self.consumers_of(relation):
            consumer.disruptions.add(disruption)
