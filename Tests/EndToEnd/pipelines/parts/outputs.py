"""The consumer for each kind of output that a design can have."""

from .sinks import AppendingKafkaSink, KeyedKafkaSink, PostgresSink, UpstreamSink
from .subscribers import KeyedSubscriber, Subscriber

OUTPUTS = {
    "appending Kafka sink": AppendingKafkaSink,
    "keyed Kafka sink": KeyedKafkaSink,
    "PostgreSQL sink": PostgresSink,
    "sink to the upstream database": UpstreamSink,
    "subscriber": Subscriber,
    "keyed subscriber": KeyedSubscriber,
}
