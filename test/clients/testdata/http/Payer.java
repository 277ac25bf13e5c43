import com.google.gson.JsonElement;
import com.google.gson.JsonPrimitive;

/** Does with Once.java what pay.sh does, and takes its arguments. The flag --unprotected makes it call Once.run. */
void main(String[] args) throws Exception {
    String order = args[0];
    var once = new Once(Duration.ofSeconds(Long.parseLong(args[1])));
    Once.Work work = _ -> charge(order);
    JsonElement payment = switch (args.length > 2 ? args[2] : "") {
        case "--at-most-once" -> once.atMostOnce("charge-order", order, work);
        case "--unprotected" -> once.run("charge-order", order, work);
        default -> once.reconcile("charge-order", order, Duration.ofMinutes(50), () -> lookUp(order), work);
    };
    IO.println(payment.getAsString());
}

JsonElement charge(String order) throws Exception {
    String payment = output("./charge", order);
    if (payment.equals("declined")) {
        throw new Once.SafeError("the card was declined");
    }
    return new JsonPrimitive(payment);
}

Optional<JsonElement> lookUp(String order) throws Exception {
    String payment = output("./look-up", order);
    if (payment.equals("refused")) {
        throw new Once.SafeError("the provider refused the lookup");
    }
    return payment.equals("none") ? Optional.empty() : Optional.of(new JsonPrimitive(payment));
}

String output(String... command) throws Exception {
    Process process = new ProcessBuilder(command).start();
    String line = process.inputReader().readLine();
    if (process.waitFor() != 0) {
        throw new IOException(command[0] + " has failed");
    }
    if (line == null || line.isEmpty()) {
        throw new IOException("the outcome is unknown");
    }
    return line;
}
