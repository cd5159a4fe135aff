package startup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.mockito.Mockito.doReturn;
import static org.mockito.Mockito.verify;
import static org.mockito.Mockito.when;

import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.bean.override.mockito.MockitoBean;
import org.springframework.test.context.bean.override.mockito.MockitoSpyBean;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import org.springframework.test.util.AopTestUtils;

/** A mock of a locked bean takes no lock, and a spy does. */
@ExtendWith(SpringExtension.class)
@ContextConfiguration(classes = {PlainSpring.class, Beans.PackagePrivate.class, Beans.Plain.class})
public class MockitoTest {
    @MockitoBean Beans.PackagePrivate mock;
    @MockitoSpyBean Beans.Plain spy;

    @Test
    public void aMockAnswersWhileTheLockIsBusy() throws Exception {
        when(mock.work(1)).thenReturn("stubbed");
        assertEquals("stubbed", PlainSpring.client.acquire("a/1", Duration.ZERO).callAndClose(lock -> mock.work(1)));
    }

    @Test
    public void aSpyIsLocked() {
        Beans.Plain target = AopTestUtils.getUltimateTargetObject(spy);
        doReturn("stubbed").when(target).work(2);
        assertEquals("a/1", spy.work(1));
        assertEquals("stubbed", spy.work(2));
        verify(spy).work(1);
    }
}
