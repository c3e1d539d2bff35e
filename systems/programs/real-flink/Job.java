import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.time.Duration;
import java.util.*;
import org.apache.flink.api.common.eventtime.*;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.state.*;
import org.apache.flink.api.connector.sink2.*;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.connector.file.src.*;
import org.apache.flink.connector.file.src.assigners.FileSplitAssigner;
import org.apache.flink.connector.file.src.enumerate.NonSplittingRecursiveEnumerator;
import org.apache.flink.connector.file.src.reader.TextLineInputFormat;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;
import org.apache.flink.streaming.api.windowing.windows.TimeWindow;
import org.apache.flink.util.*;

/** The job of the workload `stream`: Job URL_OF_FOLDER transactional|eager. A record is a line with id, key and time. */
public class Job {
    static final int ID = 0, KEY = 1, TIME = 2;

    public static void main(String[] arguments) throws Exception {
        var folder = new String(URI.create(arguments[0]).toURL().openStream().readAllBytes());
        var flink = StreamExecutionEnvironment.getExecutionEnvironment(
                Configuration.fromMap(Map.of("execution.checkpointing.dir", "file://" + folder + "/checkpoints")));
        var source = FileSource.forRecordStreamFormat(new TextLineInputFormat(), new Path(folder, "input"))
                .monitorContinuously(Duration.ofMillis(300))
                .setFileEnumerator(WithoutGaps::new)
                .setSplitAssigner(InOrder::new)
                .build();
        var watermarks = WatermarkStrategy.forGenerator(context -> new Watermarks())
                .withTimestampAssigner((record, previous) -> field(record, TIME));
        var records = flink.fromSource(source, WatermarkStrategy.noWatermarks(), "input").forceNonParallel()
                .assignTimestampsAndWatermarks(watermarks).forceNonParallel()
                .keyBy(record -> field(record, KEY));
        var late = new OutputTag<String>("late") {};
        var windows = records.window(TumblingEventTimeWindows.of(Duration.ofMillis(100)))
                .sideOutputLateData(late)
                .apply(Job::closeWindow).returns(String.class);
        records.map(new Count())
                .union(windows, windows.getSideOutput(late).map(record -> "late " + field(record, ID)))
                .sinkTo(sink(arguments[1], folder + "/output"));
        flink.execute("stream");
    }

    static long field(String record, int position) {
        return Long.parseLong(record.split(" ")[position]);
    }

    static void closeWindow(Long key, TimeWindow window, Iterable<String> records, Collector<String> output) {
        var ids = new ArrayList<Long>();
        records.forEach(record -> ids.add(field(record, ID)));
        output.collect("windows " + List.of(key, window.getEnd(), ids));
    }

    static Sink<String> sink(String kind, String folder) {
        if (kind.equals("eager")) {
            return context -> new EagerWriter(folder);
        }
        return FileSink.forRowFormat(new Path(folder), new SimpleStringEncoder<String>())
                .withRollingPolicy(OnCheckpointRollingPolicy.build())
                .build();
    }

    /** Numbers the records of each key. It logs when a kill would undo some of its work, for the event `uncommitted`. */
    static class Count extends RichMapFunction<String, String> implements CheckpointListener {
        long checkpoint, uncommitted;

        public String map(String record) throws IOException {
            var count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Long.class));
            count.update(count.value() == null ? 1 : count.value() + 1);
            if (checkpoint > 0 && ++uncommitted == 5) {
                System.out.println(uncommitted + " records counted since checkpoint " + checkpoint);
            }
            return "counts " + List.of(field(record, KEY), field(record, ID), count.value());
        }

        public void notifyCheckpointComplete(long id) {
            checkpoint = id;
            uncommitted = 0;
        }
    }

    /** A watermark after each record. No checkpoint has the watermark, so a periodic one could be lost after the last record. */
    static class Watermarks implements WatermarkGenerator<String> {
        static final long MAX_DISORDER = 50;

        public void onEvent(String record, long time, WatermarkOutput output) {
            output.emitWatermark(new Watermark(time - MAX_DISORDER));
        }

        public void onPeriodicEmit(WatermarkOutput output) {}
    }

    /** A listing may miss a file that is added meanwhile, and have a later one. That one waits for the next listing. */
    static class WithoutGaps extends NonSplittingRecursiveEnumerator {
        public Collection<FileSourceSplit> enumerateSplits(Path[] folders, int wanted) throws IOException {
            var listed = new HashMap<Integer, FileSourceSplit>();
            super.enumerateSplits(folders, wanted).forEach(file -> listed.put(Integer.valueOf(file.path().getName()), file));
            var files = new ArrayList<FileSourceSplit>();
            while (listed.containsKey(files.size())) {
                files.add(listed.get(files.size()));
            }
            return files;
        }
    }

    /** Assigns the files in the order of their names. In any other order, most records would be late. */
    static class InOrder implements FileSplitAssigner {
        final Queue<FileSourceSplit> files = new PriorityQueue<>(Comparator.comparing(file -> file.path().getName()));

        InOrder(Collection<FileSourceSplit> splits) {
            files.addAll(splits);
        }

        public Optional<FileSourceSplit> getNext(String host) {
            return Optional.ofNullable(files.poll());
        }

        public void addSplits(Collection<FileSourceSplit> splits) {
            files.addAll(splits);
        }

        public Collection<FileSourceSplit> remainingSplits() {
            return files;
        }
    }

    /** Publishes each line at once, in a file of its own. */
    record EagerWriter(String folder) implements SinkWriter<String> {
        public void write(String line, Context context) throws IOException {
            var name = "part-" + UUID.randomUUID();
            Files.move(Files.writeString(Paths.get(folder, "." + name), line), Paths.get(folder, name));
        }

        public void flush(boolean isLast) {}

        public void close() {}
    }
}
