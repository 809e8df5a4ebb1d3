import java.util.List;
import java.util.Map;
import javax.security.auth.callback.Callback;
import javax.security.sasl.Sasl;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerTokenCallback;
import software.amazon.msk.auth.iam.IAMClientCallbackHandler;
import software.amazon.msk.auth.iam.IAMLoginModule;
import software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler;

// SignIAM HOST prints the AWS_MSK_IAM payload and the OAUTHBEARER token of AWS's library. It does not connect to HOST.
public class SignIAM {
    public static void main(String[] args) throws Exception {
        new IAMLoginModule(); // Loading the class registers the mechanism.
        var handler = new IAMClientCallbackHandler();
        handler.configure(Map.of(), "AWS_MSK_IAM", List.of());
        var client = Sasl.createSaslClient(new String[] {"AWS_MSK_IAM"}, null, "kafka", args[0], Map.of(), handler);
        System.out.println(new String(client.evaluateChallenge(new byte[0])));

        var bearer = new IAMOAuthBearerLoginCallbackHandler();
        bearer.configure(Map.of(), "OAUTHBEARER", List.of());
        var callback = new OAuthBearerTokenCallback();
        bearer.handle(new Callback[] {callback});
        System.out.println(callback.token().value());
    }
}
